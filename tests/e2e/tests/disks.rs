//! Records and disks as an operator keeps them in order.

#[path = "disks/deleting.rs"]
mod deleting;
#[path = "disks/moving.rs"]
mod moving;
