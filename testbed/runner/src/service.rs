//! One type for all services, so that a run is not compiled again for each. Their table is at the end.

use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};

use contract::{
    Batch, Bytes, Control, EngineError, Entry, GroupId, ReadStore, Rejection, Request, Service, Standing,
    WireSize,
};
use protocols::KvService;
use run::RunSpec;

type OpOf<S> = <S as Service>::Op;

/// Stores a request or an answer inline. Large ones are boxed instead, because every packet is as large as the largest
/// variant.
type Plain<T> = T;

macro_rules! services {
    ($($name:ident $held:ident $service:ty: $of:expr;)*) => {
        /// Any of the services.
        pub(crate) enum AnyService {
            $($name($service),)*
        }

        /// A request to any service.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum Ask {
            $($name($held<OpOf<$service>>),)*
        }

        /// An answer from any service.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub(crate) enum Answer {
            $($name($held<<$service as Service>::Ret>),)*
        }

        services!(@transparent Ask $($name)*);
        services!(@transparent Answer $($name)*);

        impl AnyService {
            /// Creates the service of a group in a plan.
            pub(crate) fn of(spec: &RunSpec, group: GroupId) -> Self {
                $(
                    let of: fn(&RunSpec, GroupId) -> Option<$service> = $of;
                    if let Some(service) = of(spec, group) {
                        return Self::$name(service);
                    }
                )*
                unreachable!("the last service is there for every plan")
            }
        }

        impl Service for AnyService {
            type Op = Ask;
            type Ret = Answer;

            fn families(&self) -> u8 {
                match self { $(Self::$name(service) => service.families(),)* }
            }

            fn is_read(op: &Ask) -> bool {
                match op { $(Ask::$name(op) => <$service>::is_read(op.borrow()),)* }
            }

            fn encode(request: &Request<Ask>) -> Bytes {
                let (client, seq) = (request.client, request.seq);
                match &request.op {
                    $(Ask::$name(op) => {
                        let op: &OpOf<$service> = op.borrow();
                        <$service>::encode(&Request { client, seq, op: op.clone() })
                    })*
                }
            }

            fn encode_answer(answer: &Answer) -> Bytes {
                match answer { $(Answer::$name(answer) => <$service>::encode_answer(answer.borrow()),)* }
            }

            /// Protocols that answer without a service give key-value answers.
            fn decode_answer(answer: &[u8]) -> Answer {
                Answer::Kv(KvService::decode_answer(answer))
            }

            async fn apply(
                &mut self,
                entry: &Entry,
                store: &impl ReadStore,
                batch: &mut Batch,
            ) -> Result<Result<Answer, Rejection>, EngineError> {
                Ok(match self {
                    $(Self::$name(service) => {
                        service.apply(entry, store, batch).await?.map(|answer| Answer::$name(answer.into()))
                    })*
                })
            }

            async fn query(&self, op: &Ask, store: &impl ReadStore) -> Result<Answer, EngineError> {
                Ok(match (self, op) {
                    $((Self::$name(service), Ask::$name(op)) => {
                        Answer::$name(service.query(op.borrow(), store).await?.into())
                    })*
                    _ => unreachable!("{op} was sent to another service"),
                })
            }

            async fn report(
                &self,
                standing: &Standing,
                store: &impl ReadStore,
            ) -> Result<Vec<(GroupId, Ask)>, EngineError> {
                Ok(match self {
                    $(Self::$name(service) => {
                        let told = service.report(standing, store).await?;
                        told.into_iter().map(|(group, op)| (group, Ask::$name(op.into()))).collect()
                    })*
                })
            }

            fn advice(answer: &Answer) -> Option<(GroupId, Control)> {
                match answer { $(Answer::$name(answer) => <$service>::advice(answer.borrow()),)* }
            }
        }
    };
    (@transparent $any:ident $($name:ident)*) => {
        // No run has clients of several services: which of them it is says nothing.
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

// Each service, how its requests and answers are held, and what a plan makes of it: `None` where it asks for none.
// The first that there is serves, so that the one for every plan stands last.
services! {
    Percolator Box protocols::PercolatorService: |spec, group| {
        let regions = spec.transactions.as_ref()?.regions();
        Some(protocols::PercolatorService::new(spec.bugs, group, regions))
    };
    Kv Plain KvService: |spec, _| Some(KvService { bugs: spec.bugs });
}
