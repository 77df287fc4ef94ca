//! One type for all services, so that a run is not compiled again for each. Their table is at the end.

use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};

use contract::placement::{Heartbeat, Orders, ReplicaReport};
use contract::{
    Batch, Bytes, ClientId, Control, EngineError, Entry, GroupId, ReadStore, Rejection, Request, Service,
    Standing, WireSize,
};
use harness::RunSpec;
use harness::spec::ServiceKind;
use protocols::KvService;
use protocols::multi::MultiService;
use protocols::percolator::{Layout, PlacementOp, StoreOp, StoreService};

use crate::segment::Segment;

type OpOf<S> = <S as Service>::Op;

/// Stores a request or an answer inline. Large ones are boxed instead, because every packet is as large as the largest
/// variant.
type StoredInline<T> = T;

fn no_service() -> ! {
    unreachable!("SQL never reaches a replicated service")
}

macro_rules! services {
    ($($name:ident $held:ident $service:ty: $of:expr;)*) => {
        /// Any of the services.
        pub(crate) enum AnyService {
            $($name($service),)*
        }

        /// A request to any service.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum AnyRequest {
            $($name($held<OpOf<$service>>),)*
            /// For the SQL server beside the services.
            #[cfg_attr(not(feature = "sql"), expect(dead_code, reason = "only `sql/` sends it"))]
            Sql(Segment),
        }

        /// An answer from any service.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum AnyAnswer {
            $($name($held<<$service as Service>::Ret>),)*
            /// From that server.
            #[cfg_attr(not(feature = "sql"), expect(dead_code, reason = "only `sql/` sends it"))]
            Sql(Segment),
        }

        services!(@transparent AnyRequest $($name)* Sql);
        services!(@transparent AnyAnswer $($name)* Sql);

        impl AnyService {
            /// Creates the service of a group in a run.
            pub(crate) fn of(spec: &RunSpec, group: GroupId) -> Self {
                $(
                    let of: fn(&RunSpec, GroupId) -> Option<$service> = $of;
                    if let Some(service) = of(spec, group) {
                        return Self::$name(service);
                    }
                )*
                unreachable!("no service matched the run's configuration, not even the default service")
            }
        }

        impl Service for AnyService {
            type Op = AnyRequest;
            type Ret = AnyAnswer;

            fn families(&self) -> u8 {
                match self { $(Self::$name(service) => service.families(),)* }
            }

            fn is_read(op: &AnyRequest) -> bool {
                match op { $(AnyRequest::$name(op) => <$service>::is_read(op.borrow()),)* AnyRequest::Sql(_) => no_service() }
            }

            fn encode(request: &Request<AnyRequest>) -> Bytes {
                let (client, seq) = (request.client, request.seq);
                match &request.op {
                    $(AnyRequest::$name(op) => {
                        let op: &OpOf<$service> = op.borrow();
                        <$service>::encode(&Request { client, seq, op: op.clone() })
                    })*
                    AnyRequest::Sql(_) => no_service(),
                }
            }

            fn encode_answer(answer: &AnyAnswer) -> Bytes {
                match answer {
                    $(AnyAnswer::$name(answer) => <$service>::encode_answer(answer.borrow()),)*
                    AnyAnswer::Sql(_) => no_service(),
                }
            }

            /// Protocols that answer without a service give key-value answers.
            fn decode_answer(answer: &[u8]) -> AnyAnswer {
                AnyAnswer::Kv(KvService::decode_answer(answer))
            }

            async fn apply(
                &mut self,
                entry: &Entry,
                store: &impl ReadStore,
                batch: &mut Batch,
            ) -> Result<Result<AnyAnswer, Rejection>, EngineError> {
                Ok(match self {
                    $(Self::$name(service) => {
                        service.apply(entry, store, batch).await?.map(|answer| AnyAnswer::$name(answer.into()))
                    })*
                })
            }

            async fn query(&self, op: &AnyRequest, store: &impl ReadStore) -> Result<AnyAnswer, EngineError> {
                Ok(match (self, op) {
                    $((Self::$name(service), AnyRequest::$name(op)) => {
                        AnyAnswer::$name(service.query(op.borrow(), store).await?.into())
                    })*
                    _ => unreachable!("{op} was sent to the wrong kind of service"),
                })
            }

            async fn report(
                &self,
                standing: &Standing,
                store: &impl ReadStore,
            ) -> Result<Vec<(GroupId, AnyRequest)>, EngineError> {
                Ok(match self {
                    $(Self::$name(service) => {
                        let reports = service.report(standing, store).await?;
                        reports.into_iter().map(|(group, op)| (group, AnyRequest::$name(op.into()))).collect()
                    })*
                })
            }

            fn advice(answer: &AnyAnswer) -> Option<(GroupId, Control)> {
                match answer { $(AnyAnswer::$name(answer) => <$service>::advice(answer.borrow()),)* AnyAnswer::Sql(_) => None }
            }

            fn heartbeat(heartbeat: Heartbeat) -> Option<AnyRequest> {
                StoreService::heartbeat(heartbeat).map(|op| AnyRequest::Percolator(op.into()))
            }

            fn orders(answer: &AnyAnswer) -> Option<&Orders> {
                match answer { $(AnyAnswer::$name(answer) => <$service>::orders(answer.borrow()),)* AnyAnswer::Sql(_) => None }
            }
        }
    };
    (@transparent $any:ident $($name:ident)*) => {
        // The hash omits the variant, because all clients of a run use the same service.
        impl Hash for $any {
            fn hash<H: Hasher>(&self, state: &mut H) {
                match self { $(Self::$name(it) => it.hash(state),)* }
            }
        }

        impl fmt::Display for $any {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self { $(Self::$name(it) => it.fmt(f),)* }
            }
        }

        impl WireSize for $any {
            fn wire_size(&self) -> usize {
                match self { $(Self::$name(it) => it.wire_size(),)* }
            }
        }
    };
}

impl AnyRequest {
    /// The reports in a server's heartbeat. Other requests have none.
    #[inline]
    pub(crate) fn replica_reports(&self) -> &[ReplicaReport] {
        let Self::Percolator(op) = self else { return &[] };
        match &**op {
            StoreOp::Placement(PlacementOp::Heartbeat(heartbeat)) => &heartbeat.replicas,
            _ => &[],
        }
    }
}

/// Reads the client and the sequence number from a command of a key-value service.
pub(crate) fn sender_of(command: &[u8]) -> (ClientId, u64) {
    // The operation comes last, so it need not be decoded.
    let Request { client, seq, op: () } =
        postcard::from_bytes(command).expect("a command begins with its sender");
    (client, seq)
}

/// The layout at the start of a run, if its replicas are placed.
pub(crate) fn first_layout(spec: &RunSpec) -> Option<Layout> {
    Some(Layout::new(
        spec.world.nodes,
        1 + spec.transactions.as_ref()?.shards,
        spec.placement?.missed_heartbeats(),
    ))
}

// Each entry lists an enum variant, how requests and answers are stored (`Box` or `StoredInline`), the service's type
// and its constructor. A run uses the first constructor that returns `Some`, so the default service comes last.
services! {
    Percolator Box StoreService: |spec, group| {
        let service = StoreService::new(spec.bugs, group, spec.transactions.as_ref()?.regions());
        Some(first_layout(spec).into_iter().fold(service, StoreService::placed))
    };
    Multi Box MultiService: |spec, _| (spec.system.service == ServiceKind::Multi).then_some(MultiService);
    Kv StoredInline KvService: |spec, _| Some(KvService { bugs: spec.bugs });
}
