//! The machine sleeps or is off, and NTP corrects its clock. A table's rows must add up to less than the default retention.

use anyhow::Result;

use super::restarts;
use crate::routine::clock::HOUR;
use crate::routine::site::Site;

const NIGHT: i64 = 14 * HOUR;
const WEEKEND: i64 = 64 * HOUR;
const SMALL_STEP: i64 = 20;

pub(in crate::routine) fn sleep_for_a_night(site: &mut Site) -> Result<()> {
    let ids = site.ids();
    ids.iter().try_for_each(|&id| site.node(id).suspend())?;
    site.clock.sleep(NIGHT)?;
    ids.iter().try_for_each(|&id| site.node(id).resume())
}

pub(in crate::routine) fn sleep_and_restart(site: &mut Site) -> Result<()> {
    sleep_for_a_night(site)?;
    site.produce_to_all()?;
    restarts::clean(site)
}

pub(in crate::routine) fn off_for_a_night(site: &mut Site) -> Result<()> {
    let ids = site.stop_all()?;
    site.clock.sleep(NIGHT)?;
    site.start_nodes(&ids)
}

pub(in crate::routine) fn one_off_for_a_night(site: &mut Site) -> Result<()> {
    site.while_stopped(3, sleep_for_a_night)
}

pub(in crate::routine) fn off_for_a_weekend(site: &mut Site) -> Result<()> {
    let ids = site.kill_all()?;
    site.clock.sleep(WEEKEND)?;
    site.start_nodes(&ids)
}

pub(in crate::routine) fn step_ahead(site: &mut Site) -> Result<()> {
    site.clock.step(SMALL_STEP)
}

pub(in crate::routine) fn step_back(site: &mut Site) -> Result<()> {
    site.clock.step(-SMALL_STEP)
}
