//! go-plugin's `GRPCController` service, through which the client requests a shutdown.

use std::sync::Arc;

use tokio::sync::Notify;
use tonic::{Request, Response, Status};

use crate::leases::Leases;
use crate::proto::plugin::{Empty, grpc_controller_server::GrpcController};

/// Shuts the plugin down at the client's request.
pub(crate) struct Controller {
    pub(crate) leases: Arc<Leases>,
    pub(crate) shutdown: Arc<Notify>,
}

#[tonic::async_trait]
impl GrpcController for Controller {
    /// Closes all leases before responding, because the client waits indefinitely for the response
    /// but kills the process 2 s after receiving it.
    async fn shutdown(&self, _: Request<Empty>) -> Result<Response<Empty>, Status> {
        let leases = Arc::clone(&self.leases);
        super::provider::run_to_completion(async move { leases.close_all().await }).await?;
        self.shutdown.notify_one();
        Ok(Response::new(Empty {}))
    }
}
