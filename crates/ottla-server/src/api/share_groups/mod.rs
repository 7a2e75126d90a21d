//! The APIs of share groups that their coordinator serves (KIP-932). Those that go to a partition's leader are in `queues/`.

pub(crate) mod alter_share_group_offsets;
pub(crate) mod delete_share_group_offsets;
pub(crate) mod describe_share_group_offsets;
pub(crate) mod share_group_describe;
pub(crate) mod share_group_heartbeat;
