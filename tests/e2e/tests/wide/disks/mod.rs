//! Records and disks as an operator keeps them in order.

mod deleting;
mod moving;
