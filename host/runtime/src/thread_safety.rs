//! Declares shared types `Send` and `Sync` explicitly, to reduce compile time.

/// Implements `Send` and `Sync` for a struct, and checks once, at compile time, that each field is `Send` and
/// `Sync`.
///
/// Otherwise the compiler infers both traits again for each of the API's hundred or so calls, and traverses
/// all of the node's types each time. That would account for most of the API's compile time.
macro_rules! impl_send_sync {
    ($type:ident { $($field:ident),+ $(,)? }) => {
        // SAFETY: the check below compiles only if every field is listed, and is `Send` and `Sync`.
        #[allow(unsafe_code)]
        unsafe impl Send for $type {}
        // SAFETY: as above.
        #[allow(unsafe_code)]
        unsafe impl Sync for $type {}

        const _: fn(&$type) = |value| {
            fn check<T: Send + Sync>(_: &T) {}
            let $type { $($field),+ } = value;
            $(check($field);)+
        };
    };
}

pub(crate) use impl_send_sync;
