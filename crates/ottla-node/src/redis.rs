//! [`RedisListeners`]: the unit that serves Redis clients. Its connections are among those of [`Listeners`], and stop with them.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_resp::{CommandMemory, Counts, RespService};

use crate::context::NodeContext;
use crate::environment::Environment;
use crate::listeners::{BoundSocket, Listeners, bind_endpoints};
use crate::restore_gate::guard_listener;
use crate::security::Security;

/// The RESP listeners of a node, of which it may have none. Clones share them.
#[derive(Clone)]
pub(crate) struct RedisListeners {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) counts: Arc<Counts>,
}

impl RedisListeners {
    /// Binds the listeners, without accepting connections yet.
    pub(crate) async fn bind(context: &NodeContext, security: &Security) -> anyhow::Result<Vec<BoundSocket>> {
        bind_endpoints(context, context.settings.resp_listeners(), security, &context.environment.data[0]).await
    }

    /// Accepts connections on `sockets`, and serves the streams of `broker` to them.
    pub(crate) fn start(
        context: &NodeContext,
        sockets: Vec<BoundSocket>,
        listeners: &Listeners,
        broker: &Arc<Broker>,
        security: &Security,
    ) -> anyhow::Result<RedisListeners> {
        let NodeContext { live_settings, environment: Environment { clock, data, .. }, .. } = context;
        // The acceptor serves Redis clients on the last thread.
        broker.reports.load_streams_on(&data[data.len() - 1]);
        let (addresses, counts) = (sockets.iter().map(|socket| socket.address).collect(), Arc::<Counts>::default());
        let memory = CommandMemory::new(listeners.memory.total(), counts.clone());
        for socket in sockets {
            let passwords = security.redis_login(&socket.name)?;
            let service = RespService::new(
                broker.clone(),
                passwords,
                live_settings.clone(),
                clock.clone(),
                counts.clone(),
                memory.clone(),
            );
            let socket = socket.wrapped(|listener| guard_listener(listener, broker.cluster.published()));
            socket.serve_raw(Arc::new(service), &listeners.acceptor, &listeners.connections);
        }
        Ok(RedisListeners { addresses, counts })
    }
}
