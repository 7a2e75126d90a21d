//! Lists the lag of a consumer group: `group_lag HOST PORT GROUP`.

use std::sync::Arc;

use ottla_admin::{Admin, Options};
use ottla_base::OsEntropy;
use ottla_net::TaskScope;
use ottla_net::transport::{Dialer, Endpoint};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, host, port, group] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: HOST PORT GROUP".into());
    };
    let scope = TaskScope::new("group_lag", tokio::runtime::Handle::current(), Arc::new(OsEntropy));
    let admin =
        Admin::new(Arc::new(Dialer::of_system()), Options::new(vec![Endpoint::new(host, port.parse()?)]), scope);
    for partition in admin.describe_group(group).await?.partitions {
        println!("{} {}", partition.name, partition.lag.map_or("unknown".to_owned(), |lag| lag.to_string()));
    }
    Ok(())
}
