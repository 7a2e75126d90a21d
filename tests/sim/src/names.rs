//! The host names of nodes. In most worlds nodes know each other by their addresses, and nothing looks these names up.

use std::net::{IpAddr, Ipv4Addr};

use crate::node::{CONTROLLER_PORT, PORT};
use crate::world::World;

const PREFIX: &str = "node-";

/// Returns true for the seeds that end in 3 or 8. That takes no draw, so the other seeds keep their worlds.
pub(crate) fn are_used(seed: u64) -> bool {
    seed % 5 == 3
}

/// The name of the node at `address`.
pub(crate) fn of(address: IpAddr) -> String {
    format!("{PREFIX}{address}")
}

/// The address of the node that advertises `host`, which is its name or its address.
pub(crate) fn address(host: &str) -> Option<IpAddr> {
    host.trim_start_matches(PREFIX).parse().ok()
}

impl World {
    /// Has the nodes know each other by name from their next start on. Each name also has a silent address, which comes first for the
    /// nodes with odd ids.
    pub fn use_names(&mut self) {
        let silent = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
        self.network.power_off(silent);

        for (index, node) in self.nodes.iter_mut().enumerate() {
            let own = node.address().ip();
            let (name, [first, second]) =
                (of(own), if index.is_multiple_of(2) { [silent, own] } else { [own, silent] });
            self.network.host(&name, first);
            self.network.add_to_name(&name, second);

            let settings = node.settings_mut();
            let mut advertised = Vec::new();
            for (listener, port, without) in
                [("PLAINTEXT", PORT, "controller"), ("CONTROLLER", CONTROLLER_PORT, "broker")]
            {
                if !settings.contains(&format!("process.roles={without}")) {
                    advertised.push(format!("{listener}://{name}:{port}"));
                }
            }
            settings.push(format!("advertised.listeners={}", advertised.join(",")));
            for voters in settings.iter_mut().filter(|setting| setting.starts_with("controller.quorum.voters=")) {
                *voters = voters.replace('@', &format!("@{PREFIX}"));
            }
        }
    }
}
