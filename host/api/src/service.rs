//! Implements tonic's service traits in a way that compiles quickly.

/// Replaces `#[tonic::async_trait]` on an `impl SERVICE for Api`.
///
/// The methods of such a trait have lifetime bounds, under which rustc does not cache its proofs that a type is
/// `Send`. It would examine every type that a node contains again for each method, which takes longer than all other
/// checks of this crate. So each body moves into a method without bounds.
macro_rules! service {
    (impl $($segment:ident)::+ for Api $items:tt) => {
        service!($($segment)::+, $items);
    };
    ($service:path, {
        $(type $stream:ident = $stream_type:ty;)*
        $(
            $(#[$attribute:meta])*
            async fn $name:ident(&$this:ident, $request:tt: $input:ty $(,)?) -> $output:ty { $($body:tt)* }
        )*
    }) => {
        impl $service for Api {
            $(type $stream = $stream_type;)*
            $(
                $(#[$attribute])*
                fn $name<'api: 'call, 'call>(&'api self, request: $input) -> futures::future::BoxFuture<'call, $output> {
                    trait Method: $service {
                        fn run(&self, request: $input) -> futures::future::BoxFuture<'_, $output>;
                    }
                    impl Method for Api {
                        fn run(&$this, $request: $input) -> futures::future::BoxFuture<'_, $output> {
                            Box::pin(async move { $($body)* })
                        }
                    }
                    Method::run(self, request)
                }
            )*
        }
    };
}

pub(super) use service;
