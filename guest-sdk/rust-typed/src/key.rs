//! Encodes row keys as bytes that sort in the same order as the keys.

use crate::{Data, Int64, layout};
use quorate_values::SAFE_INTEGER_MAX;

const INTEGER_TAG: u8 = 1;
const TEXT_TAG: u8 = 2;
/// The `PARTS` of a [`Prefix`] that is the whole key.
const ALL_PARTS: usize = usize::MAX;

/// The key of a table: a `String`, an integer within ±(2⁵³ − 1), an [`Int64`], or a tuple of two to four of these.
#[diagnostic::on_unimplemented(note = "a key is a `String`, an integer, or a tuple of two to four of these")]
pub trait Key: Data + std::fmt::Debug {
    #[doc(hidden)]
    fn take(bytes: &mut &[u8]) -> Option<Self>;

    /// Like `take`, but accepts an integer of any size, as the other SDKs do in a cursor.
    #[doc(hidden)]
    fn skip(bytes: &mut &[u8]) -> Option<()> {
        Self::take(bytes).map(drop)
    }
}

/// A key that can be part of a tuple.
#[diagnostic::on_unimplemented(note = "each part of a key is a `String` or an integer")]
pub trait KeyPart: Key {}

/// An owned or borrowed form of the key or indexed values `K`, such as `(&str, i64)` for `(String, i64)`.
#[diagnostic::on_unimplemented(message = "`{Self}` does not match the key type `{K}`")]
pub trait AsKey<K> {
    #[doc(hidden)]
    #[track_caller]
    fn push(&self, bytes: &mut Vec<u8>);
}

/// A whole `K`, or the first `PARTS` parts of the tuple `K`: one value, or a shorter tuple. `PARTS` is inferred.
#[diagnostic::on_unimplemented(message = "`{Self}` does not match the first parts of the key type `{K}`")]
pub trait Prefix<K, const PARTS: usize> {
    #[doc(hidden)]
    fn push_prefix(&self, bytes: &mut Vec<u8>);
}

impl<K, T: AsKey<K> + ?Sized> AsKey<K> for &T {
    fn push(&self, bytes: &mut Vec<u8>) {
        T::push(self, bytes);
    }
}

impl KeyPart for String {}

impl Key for String {
    fn take(bytes: &mut &[u8]) -> Option<Self> {
        *bytes = bytes.strip_prefix(&[TEXT_TAG])?;
        layout::take_text(bytes)
    }
}

impl AsKey<String> for str {
    fn push(&self, bytes: &mut Vec<u8>) {
        bytes.push(TEXT_TAG);
        layout::push_text(bytes, self);
    }
}

impl AsKey<String> for String {
    fn push(&self, bytes: &mut Vec<u8>) {
        AsKey::push(self.as_str(), bytes);
    }
}

impl KeyPart for Int64 {}

impl Key for Int64 {
    fn take(bytes: &mut &[u8]) -> Option<Self> {
        let (integer, rest) = bytes.strip_prefix(&[INTEGER_TAG])?.split_first_chunk()?;
        *bytes = rest;
        Some(Self(i64::from_be_bytes(*integer) ^ i64::MIN))
    }
}

impl AsKey<Int64> for Int64 {
    fn push(&self, bytes: &mut Vec<u8>) {
        bytes.push(INTEGER_TAG);
        bytes.extend((self.0 ^ i64::MIN).to_be_bytes());
    }
}

macro_rules! integers {
    ($($integer:ty)*) => {$(
        impl KeyPart for $integer {}

        impl Key for $integer {
            fn take(bytes: &mut &[u8]) -> Option<Self> {
                Int64::take(bytes)?.0.try_into().ok()
            }

            fn skip(bytes: &mut &[u8]) -> Option<()> {
                Int64::skip(bytes)
            }
        }

        impl AsKey<$integer> for $integer {
            fn push(&self, bytes: &mut Vec<u8>) {
                let integer = i64::try_from(*self).unwrap_or(i64::MAX);
                assert!(integer.saturating_abs() <= SAFE_INTEGER_MAX, "the key {self} is beyond ±(2^53 - 1); use Int64");
                Int64(integer).push(bytes);
            }
        }
    )*};
}

integers! { i8 i16 i32 i64 u8 u16 u32 u64 usize }

macro_rules! keys {
    ($(($($part:ident),*))*) => {$(
        impl<$($part: KeyPart),*> Key for ($($part),*) {
            fn take(bytes: &mut &[u8]) -> Option<Self> {
                Some(($($part::take(bytes)?),*))
            }

            fn skip(bytes: &mut &[u8]) -> Option<()> {
                $($part::skip(bytes)?;)*
                Some(())
            }
        }
    )*};
}

keys! { (A, B) (A, B, C) (A, B, C, D) }

macro_rules! tuple {
    ($($index:tt $part:ident $argument:ident),*) => {
        impl<$($part, $argument: AsKey<$part>),*> AsKey<($($part),*)> for ($($argument),*) {
            fn push(&self, bytes: &mut Vec<u8>) {
                $(self.$index.push(bytes);)*
            }
        }
    };
}

// Only an index has more than four parts.
tuple!(0 A S, 1 B T);
tuple!(0 A S, 1 B T, 2 C U);
tuple!(0 A S, 1 B T, 2 C U, 3 D V);
tuple!(0 A S, 1 B T, 2 C U, 3 D V, 4 E W);
tuple!(0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X);
tuple!(0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X, 6 G Y);
tuple!(0 A S, 1 B T, 2 C U, 3 D V, 4 E W, 5 F X, 6 G Y, 7 H Z);

impl<K, T: AsKey<K>> Prefix<K, ALL_PARTS> for T {
    fn push_prefix(&self, bytes: &mut Vec<u8>) {
        self.push(bytes);
    }
}

/// Implements `Prefix` for each tuple that extends the parts in brackets with some of the following ones.
macro_rules! prefix {
    ($parts:literal, $prefix:ty: [$($part:ident)*]) => {};
    ($parts:literal, $prefix:ty: [$($part:ident)*] $next:ident $($rest:ident)*) => {
        impl<$($part,)* $next, T: AsKey<$prefix>> Prefix<($($part,)* $next), $parts> for T {
            fn push_prefix(&self, bytes: &mut Vec<u8>) {
                self.push(bytes);
            }
        }
        prefix! { $parts, $prefix: [$($part)* $next] $($rest)* }
    };
}

prefix! { 1, A: [A] B C D E F G H }
prefix! { 2, (A, B): [A B] C D E F G H }
prefix! { 3, (A, B, C): [A B C] D E F G H }
prefix! { 4, (A, B, C, D): [A B C D] E F G H }
prefix! { 5, (A, B, C, D, E): [A B C D E] F G H }
prefix! { 6, (A, B, C, D, E, F): [A B C D E F] G H }
prefix! { 7, (A, B, C, D, E, F, G): [A B C D E F G] H }
