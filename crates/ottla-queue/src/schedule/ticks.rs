//! [`Ticks`]: the times at which a schedule is due.
//!
//! When the clocks of a zone change, a cron expression behaves as in Vixie cron. One with fixed times of day has one tick
//! at the end of a skipped hour, and ticks only in the first pass of a repeated one. One with `*` or `/` in its seconds,
//! minutes or hours follows real time.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use croner::parser::{CronParser, FixedTimeRule};
use croner::{CivilDateTime, Cron, CronDateTime, CronError, Resolution, Weekday};
use jiff::ZonedDateTime;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use ottla_base::Timestamp;
use ottla_protocol::schedule::Timing;

use super::InvalidSchedule;

/// From a second to 366 days.
const INTERVALS_MS: RangeInclusive<i64> = 1000..=366 * 86_400_000;

/// The longest expression, and the longest name of a zone.
pub(super) const TEXT_BYTES_MAX: usize = 256;

/// The least similarity of a zone that is suggested for an unknown one.
const SIMILARITY_MIN: f64 = 0.7;

/// The years in which a tick is looked for. Within them, every day of the year falls on every weekday.
const HORIZON_YEARS: i32 = 40;

/// A parsed [`Timing`].
#[derive(Debug)]
pub(super) enum Ticks {
    Cron(Box<Cron>, TimeZone),
    Every { millis: i64 },
}

/// A time from which a search ends at the horizon. The library goes on to the year 5000, and through a skipped hour
/// second by second, which takes minutes for an expression that matches only such hours.
#[derive(Clone)]
struct Origin(ZonedDateTime);

impl Ticks {
    pub(super) fn parse(timing: &Timing) -> Result<Ticks, InvalidSchedule> {
        match timing {
            Timing::Cron { expression, zone } if expression.len().max(zone.len()) > TEXT_BYTES_MAX => {
                Err(InvalidSchedule::LongTiming)
            }
            Timing::Cron { expression, zone } => Ok(Ticks::Cron(Box::new(parse_cron(expression)?), find_zone(zone)?)),
            Timing::Every { millis } => {
                let millis = i64::try_from(*millis).ok().filter(|millis| INTERVALS_MS.contains(millis));
                Ok(Ticks::Every { millis: millis.ok_or(InvalidSchedule::Interval)? })
            }
        }
    }

    /// The first tick after `time`.
    pub(super) fn after(&self, time: Timestamp) -> Option<Timestamp> {
        match self {
            Ticks::Cron(cron, zone) => cron.find_next_occurrence(&zoned(time, zone)?, false).ok().map(unzoned),
            Ticks::Every { millis } => (time.0.div_euclid(*millis) + 1).checked_mul(*millis).map(Timestamp),
        }
    }

    /// The last tick up to and including `time`.
    pub(super) fn until(&self, time: Timestamp) -> Option<Timestamp> {
        match self {
            Ticks::Cron(cron, zone) => cron.find_previous_occurrence(&zoned(time, zone)?, true).ok().map(unzoned),
            Ticks::Every { millis } => time.0.checked_sub(time.0.rem_euclid(*millis)).map(Timestamp),
        }
    }
}

impl CronDateTime for Origin {
    fn to_civil(&self) -> CivilDateTime {
        self.0.to_civil()
    }

    fn civil_weekday(&self) -> Weekday {
        self.0.civil_weekday()
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Origin>, CronError> {
        if civil.year() > i32::from(self.0.year()) + HORIZON_YEARS {
            return Err(CronError::TimeSearchLimitExceeded);
        }
        Ok(match self.0.resolve_civil(civil)? {
            Resolution::Single(time) => Resolution::Single(Origin(time)),
            Resolution::Ambiguous(earlier, later) => Resolution::Ambiguous(Origin(earlier), Origin(later)),
            Resolution::Gap => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Origin> {
        self.0.checked_add_seconds(seconds).map(Origin)
    }

    fn cmp_instant(&self, other: &Origin) -> Ordering {
        self.0.cmp_instant(&other.0)
    }
}

fn parse_cron(expression: &str) -> Result<Cron, InvalidSchedule> {
    let invalid = |cause: &str| InvalidSchedule::Cron { expression: expression.to_owned(), cause: cause.to_owned() };
    if !expression.bytes().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()) {
        return Err(invalid("it has a character that is not printable ASCII"));
    }
    let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard).sloppy_ranges(true).build();
    match expression.split_whitespace().count() {
        5 | 6 => parser.parse(expression).map_err(|error| invalid(&cause_of(&error.to_string()))),
        1 if expression.trim_start().starts_with('@') => parser
            .parse(expression)
            .map_err(|_| invalid("the names are @hourly, @daily, @weekly, @monthly and @yearly")),
        _ => Err(invalid("it needs 5 fields (minute, hour, day, month, weekday), or 6 with the second first")),
    }
}

/// The library's `message`, without its heading and the names of its types. It does not name the field at fault.
fn cause_of(message: &str) -> String {
    let cause = message.split_once(": ").map_or(message, |(_, cause)| cause);
    let cause = cause.replace("CronPattern", "it").trim_end_matches('.').to_lowercase();
    format!("{cause}; the fields are minute 0-59, hour 0-23, day 1-31, month 1-12 and weekday 0-7")
}

fn find_zone(name: &str) -> Result<TimeZone, InvalidSchedule> {
    let found = TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown());
    found.ok_or_else(|| InvalidSchedule::Zone { name: name.to_owned(), similar: similar_zone(name) })
}

/// The zone whose name, or whose city, is most like `name`.
fn similar_zone(name: &str) -> Option<String> {
    let name = name.to_lowercase();
    let rate = |zone: String| {
        let whole = zone.to_lowercase();
        let city = whole.rsplit('/').next().unwrap_or_default();
        let similarity = |known: &str| strsim::normalized_damerau_levenshtein(&name, known);
        (similarity(&whole).max(similarity(city)), zone)
    };
    let database = TimeZoneDatabase::bundled();
    let rated = database.available().map(|zone| rate(zone.as_str().to_owned()));
    rated.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN).max_by(|a, b| a.0.total_cmp(&b.0)).map(|it| it.1)
}

/// The start of the second of `time`. Ticks are whole seconds.
fn zoned(time: Timestamp, zone: &TimeZone) -> Option<Origin> {
    Some(Origin(jiff::Timestamp::from_second(time.0.div_euclid(1000)).ok()?.to_zoned_datetime(zone.clone())))
}

fn unzoned(Origin(time): Origin) -> Timestamp {
    Timestamp(time.timestamp().as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(expression: &str, zone: &str) -> Result<Ticks, InvalidSchedule> {
        Ticks::parse(&Timing::Cron { expression: expression.to_owned(), zone: zone.to_owned() })
    }

    /// Reads a time in UTC.
    fn at(text: &str) -> Timestamp {
        Timestamp(format!("{text}Z").parse::<jiff::Timestamp>().unwrap().as_millisecond())
    }

    /// Checks the ticks after `start`, in both directions and from within each span between two of them.
    #[track_caller]
    fn check(expression: &str, zone: &str, start: &str, expected: &[&str]) {
        let ticks = cron(expression, zone).unwrap();
        let expected: Vec<Timestamp> = expected.iter().map(|text| at(text)).collect();
        assert_eq!(ticks.after(at(start)), Some(expected[0]));
        for pair in expected.windows(2) {
            let (tick, next) = (pair[0], pair[1]);
            let step = ((next.0 - tick.0) / 100).unsigned_abs() as usize;
            for time in (tick.0..next.0).step_by(step).chain([next.0 - 1]).map(Timestamp) {
                assert_eq!((ticks.until(time), ticks.after(time)), (Some(tick), Some(next)), "at {time}");
            }
        }
    }

    #[test]
    fn expressions_mean_what_they_do_in_vixie_cron() {
        let thursday = "2026-01-01T00:00";
        check("0 8 * * *", "europe/berlin", thursday, &["2026-01-01T07:00", "2026-01-02T07:00"]);
        check("@daily", "UTC", thursday, &["2026-01-02T00:00", "2026-01-03T00:00"]);
        check("*/20 * * * * *", "UTC", thursday, &["2026-01-01T00:00:20", "2026-01-01T00:00:40"]);
        check("0 0 29 feb *", "UTC", thursday, &["2028-02-29T00:00", "2032-02-29T00:00"]);
        check("0 0 6 * MON", "UTC", thursday, &["2026-01-05T00:00", "2026-01-06T00:00", "2026-01-12T00:00"]);
        for sunday in ["0 0 * * 0", "0 0 * * 7", "0 0 * * sun"] {
            check(sunday, "UTC", thursday, &["2026-01-04T00:00", "2026-01-11T00:00"]);
        }
    }

    // Berlin skips from 02:00 to 03:00 at 01:00 UTC on 29 March, and repeats that hour at 01:00 UTC on 25 October.
    #[test]
    fn a_fixed_time_has_one_tick_on_the_days_when_the_clocks_change() {
        let spring = ["2026-03-28T01:30", "2026-03-29T01:00", "2026-03-30T00:30"];
        check("30 2 * * *", "Europe/Berlin", "2026-03-28T00:00", &spring);
        let autumn = ["2026-10-24T00:30", "2026-10-25T00:30", "2026-10-26T01:30"];
        check("30 2 * * *", "Europe/Berlin", "2026-10-24T00:00", &autumn);
        check("0,30 2 * * *", "Europe/Berlin", "2026-03-29T00:00", &["2026-03-29T01:00", "2026-03-30T00:00"]);
    }

    #[test]
    fn a_wildcard_hour_follows_real_time_when_the_clocks_change() {
        let spring = ["2026-03-29T00:30", "2026-03-29T01:30", "2026-03-29T02:30"];
        check("30 * * * *", "Europe/Berlin", "2026-03-29T00:00", &spring);
        let autumn = ["2026-10-24T23:30", "2026-10-25T00:30", "2026-10-25T01:30", "2026-10-25T02:30"];
        check("30 * * * *", "Europe/Berlin", "2026-10-24T23:00", &autumn);
    }

    #[test]
    fn the_search_for_a_tick_ends_at_the_horizon() {
        let start = at("2026-01-01T00:00");
        assert_eq!(cron("0 */30 2 * 3 0L", "Europe/Berlin").unwrap().after(start), None);
        assert_eq!(cron("0 0 * 2 1#5", "UTC").unwrap().after(start), Some(at("2044-02-29T00:00")));
    }

    #[test]
    fn a_bad_timing_is_explained() {
        let error = |expression: &str, zone: &str| cron(expression, zone).unwrap_err().to_string();
        assert!(error("0 8 * *", "UTC").contains("it needs 5 fields"));
        assert!(error("0 0 8 * * * 2030", "UTC").contains("it needs 5 fields"));
        assert!(error("@reboot", "UTC").contains("@daily"));
        assert!(error("0 25 * * *", "UTC").contains("out of bounds"));
        assert!(error("0 8 * * mö", "UTC").contains("ASCII"));
        assert!(error("@daily", "Europe/Berln").ends_with("did you mean Europe/Berlin?"));
        assert!(error("@daily", "new york").ends_with("did you mean America/New_York?"));
        assert!(error("@daily", "Etc/Unknown").starts_with("unknown time zone"));
        for millis in [0, 999, u64::MAX] {
            assert_eq!(Ticks::parse(&Timing::Every { millis }).unwrap_err(), InvalidSchedule::Interval);
        }
    }
}
