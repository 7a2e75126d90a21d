//! Keeps the point at which a cluster and a copy of its disks part, because the original's evicted records may be nowhere else.
//!
//! Both know the newest root, so the first to write the next one is the owner, and the bucket cannot tell if that is the original.
//! An owner whose brokers all have other addresses keeps the point itself. At the same addresses, only the other cluster can notice
//! the fork: it *pins* the point, and the owner keeps it instead of expiring it.

use std::collections::BTreeMap;

use ottla_base::BrokerId;
use ottla_metadata::{Broker, Image};

use super::cut::ClusterCut;
use crate::context::Context;
use crate::error::Result;
use crate::format::{Catalog, Kept, Root, pin_key};

/// The content of a pin.
const PIN: &str = "A cluster that no longer owns this bucket has evicted records in this point.\n";

/// The advertised addresses of each broker, by its id.
type Addresses = BTreeMap<i32, Vec<String>>;

/// Notes the addresses of the brokers in `catalog`, which follows that of `base`.
pub(super) fn follow(catalog: &mut Catalog, base: &Root, cut: &ClusterCut) {
    // The registrations of the other brokers may still be those of the original.
    let reachable = cut.image.brokers.iter().filter(|broker| cut.retentions.contains_key(&broker.broker_id));
    let current = Addresses::from_iter(reachable.map(|broker| (broker.broker_id.0, addresses_of(broker))));

    if has_moved(&catalog.addresses, &current) {
        catalog.addresses.clear();
        if base.contents.may_have_last_copies() {
            catalog.kept.entry(base.number()).or_insert(Kept::Abandoned);
        }
    }
    catalog.addresses.extend(current);
    catalog.addresses.retain(|broker_id, _| cut.image.brokers.get(BrokerId(*broker_id)).is_some());
}

/// Pins this cluster's last root, after a cluster with the same past has written the root `newest`.
pub(super) async fn pin(context: &Context, image: &Image, newest: &Root) -> Result<()> {
    let bucket = context.bucket()?;
    let Some(confirmed) = image.backup.confirmed else { return Ok(()) };
    if confirmed.number < newest.catalog.oldest || newest.catalog.kept.contains_key(&confirmed.number) {
        return Ok(());
    }
    if bucket.points(confirmed.number).await?.pins.contains(&confirmed.number) {
        return Ok(());
    }

    let own = bucket.root(confirmed.number).await?;
    let broker = image.brokers.get(context.broker_id());
    let current = Addresses::from_iter(broker.map(|broker| (broker.broker_id.0, addresses_of(broker))));

    // A cluster that has other addresses than the writer of its root is the copy, which leaves the bucket alone.
    let may_be_original = own.summary.root == confirmed && !has_moved(&own.catalog.addresses, &current);
    if may_be_original && own.contents.may_have_last_copies() {
        bucket.put(&pin_key(confirmed.number), vec![PIN.into()]).await?;
    }
    Ok(())
}

fn addresses_of(broker: &Broker) -> Vec<String> {
    broker.listeners.iter().map(|listener| format!("{}:{}", listener.host, listener.port)).collect()
}

/// True if no broker is where it was.
fn has_moved(former: &Addresses, current: &Addresses) -> bool {
    let mut known = current.iter().filter_map(|(broker_id, now)| Some((former.get(broker_id)?, now))).peekable();
    known.peek().is_some() && known.all(|(before, now)| !now.iter().any(|address| before.contains(address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(brokers: &[(i32, &str)]) -> Addresses {
        brokers.iter().map(|(broker_id, all)| (*broker_id, all.split(',').map(str::to_owned).collect())).collect()
    }

    #[test]
    fn a_cluster_has_moved_if_no_broker_has_any_of_its_former_addresses() {
        let former = addresses(&[(1, "a:1"), (2, "b:1")]);
        let table: [(&str, &[_], bool); 7] = [
            ("a restart", &[(1, "a:1"), (2, "b:1")], false),
            ("one broker has moved", &[(1, "c:1"), (2, "b:1")], false),
            ("a further listener", &[(1, "a:1,a:2"), (2, "b:1,b:2")], false),
            ("only new brokers respond", &[(3, "c:1")], false),
            ("a copy on other hosts", &[(1, "c:1"), (2, "d:1")], true),
            ("a copy on other ports", &[(1, "a:2"), (2, "b:2")], true),
            ("the first broker of a copy", &[(1, "c:1")], true),
        ];
        for (story, current, expected) in table {
            assert_eq!(has_moved(&former, &addresses(current)), expected, "{story}");
        }
        assert!(!has_moved(&Addresses::new(), &former), "the root has noted none");
    }
}
