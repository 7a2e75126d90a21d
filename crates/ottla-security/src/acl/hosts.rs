//! [`Hosts`]: the clients that the host of an ACL stands for.

use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use ottla_metadata::Acl;

/// The meaning of an ACL's host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Hosts {
    /// `*`.
    #[display("{}", Acl::WILDCARD)]
    All,
    /// One IP address.
    Address(IpAddr),
    /// A range in CIDR notation (KIP-1276).
    Range(IpNet),
}

/// A host that stands for no client.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not an IP address, a range such as 10.0.0.0/8, or *")]
pub struct InvalidHost;

impl Hosts {
    /// Returns true if the client at `address` is among them. A client with IPv4 may have come by a socket for IPv6.
    pub fn contains(self, address: IpAddr) -> bool {
        match (self, address.to_canonical()) {
            (Hosts::All, _) => true,
            (Hosts::Address(own), address) => own == address,
            // Only a range within ::ffff:0:0/96 means IPv4, and ::/0 does not.
            (Hosts::Range(IpNet::V6(range)), IpAddr::V4(address)) => {
                range.prefix_len() >= 96 && range.contains(&address.to_ipv6_mapped())
            }
            (Hosts::Range(range), address) => range.contains(&address),
        }
    }
}

impl FromStr for Hosts {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Hosts, InvalidHost> {
        match text {
            Acl::WILDCARD => Ok(Hosts::All),
            _ if text.contains('/') => text.parse().map(Hosts::Range).map_err(|_| InvalidHost),
            _ => text.parse().map(|address: IpAddr| Hosts::Address(address.to_canonical())).map_err(|_| InvalidHost),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_its_first_and_its_last_address() {
        for (hosts, inside, outside) in [
            ("10.1.0.0/16", "10.1.0.0 10.1.255.255 ::ffff:10.1.0.1", "10.0.255.255 10.2.0.0 ::a01:1"),
            ("10.1.2.3/16", "10.1.0.0", "10.2.2.3"),
            ("10.1.2.3/32", "10.1.2.3", "10.1.2.2"),
            ("0.0.0.0/0", "0.0.0.0 255.255.255.255", "::1"),
            ("2001:db8::/32", "2001:db8:: 2001:db8:ffff::1", "2001:db9:: 32.1.13.184"),
            ("::/0", "::1", "10.0.0.1 ::ffff:10.0.0.1"),
            ("::ffff:10.0.0.0/104", "10.1.2.3", "11.0.0.0"),
            ("::ffff:10.0.0.1", "10.0.0.1", "10.0.0.2"),
        ] {
            let contains = |address: &str| hosts.parse::<Hosts>().unwrap().contains(address.parse().unwrap());
            assert!(inside.split(' ').all(contains) && !outside.split(' ').any(contains), "{hosts}");
        }
    }

    #[test]
    fn names_and_malformed_ranges_stand_for_nobody() {
        for text in ["", "localhost", "10.0.0.0/33", "::/129", "10.0.0.0/", "/8", "10.0.0/8", "10.0.0.0/8/8", "*/8"] {
            assert_eq!(text.parse::<Hosts>(), Err(InvalidHost), "{text}");
        }
    }
}
