//! Records the operator's etcd calls in the trace, as they are sent after any planted bug has changed them.

use std::sync::Arc;

use bytes::Bytes;
use simulator::world::{
    CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor, WatchRewriter,
};
use tokio::sync::watch;

use super::{DetailedTrace, etcd_calls};

const WHO: &str = "operator/etcd";

struct TracingInterceptor {
    inner: Arc<dyn OutgoingCallInterceptor>,
    trace: DetailedTrace,
}

impl DetailedTrace {
    pub(in crate::worlds) fn intercept(
        &self,
        inner: Arc<dyn OutgoingCallInterceptor>,
    ) -> Arc<dyn OutgoingCallInterceptor> {
        Arc::new(TracingInterceptor { inner, trace: self.clone() })
    }
}

impl OutgoingCallInterceptor for TracingInterceptor {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        self.trace.record_object_changes();
        self.inner.rule(call)
    }

    fn detour(&self, call: &OutgoingCall) -> Option<String> {
        self.inner.detour(call)
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let other = self.inner.request(call, body);
        if call.to == CallDestination::Etcd {
            let sent = other.as_ref().unwrap_or(body);
            self.trace.record(WHO, etcd_calls::describe_request(&call.name, sent));
        }
        other
    }

    fn answer(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        self.trace.record_object_changes();
        let other = self.inner.answer(call, body);
        // A failed call has no message.
        if call.to == CallDestination::Etcd && !body.is_empty() {
            let received = other.as_ref().unwrap_or(body);
            self.trace.record(WHO, etcd_calls::describe_response(&call.name, received));
        }
        other
    }

    fn etcd_error(&self, call: &OutgoingCall, message: &str) {
        self.trace.record(WHO, format!("{} → error: {message}", call.name));
        self.inner.etcd_error(call, message);
    }

    fn retell(&self, call: &OutgoingCall) -> Option<WatchRewriter> {
        self.inner.retell(call)
    }

    fn asks_again(&self) -> Option<bool> {
        self.inner.asks_again()
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        self.inner.silence()
    }
}
