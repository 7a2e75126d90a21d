//! Celery on the package of `packaging/python`, installed from a wheel. The scenarios are modules in `tests/clients/celery`.

use anyhow::Result;
use testkit::PythonPackage;

#[test]
fn the_package_passes_the_linter_the_type_checker_and_its_own_tests() -> Result<()> {
    PythonPackage::install()?.run_unit_tests()
}

#[test]
fn celery_has_its_canvas_retries_delays_priorities_and_remote_control() -> Result<()> {
    PythonPackage::install()?.run_scenario("features")
}

#[test]
fn each_pool_keeps_its_locks_through_a_long_task_and_a_warm_shutdown() -> Result<()> {
    PythonPackage::install()?.run_scenario("locks")
}

#[test]
fn celery_logs_in_over_tls() -> Result<()> {
    PythonPackage::install()?.run_scenario("login")
}

#[test]
fn celery_loses_no_task_while_workers_and_a_node_are_killed() -> Result<()> {
    PythonPackage::install()?.run_scenario("faults")
}
