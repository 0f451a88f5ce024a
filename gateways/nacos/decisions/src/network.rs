//! Parses and matches IP networks in CIDR notation.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// An IP network, such as `10.0.0.0/8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    base: IpAddr,
    prefix_len: u32,
}

impl Network {
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        match (self.base, address) {
            (IpAddr::V4(base), IpAddr::V4(address)) => {
                (base.to_bits() ^ address.to_bits()).leading_zeros() >= self.prefix_len
            }
            (IpAddr::V6(base), IpAddr::V6(address)) => {
                (base.to_bits() ^ address.to_bits()).leading_zeros() >= self.prefix_len
            }
            _ => false,
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.base, self.prefix_len)
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("invalid network {text:?}; use CIDR notation, such as 10.0.0.0/8 or 10.0.0.7/32");
        let (base, prefix_len) = text.split_once('/').ok_or_else(invalid)?;
        let base: IpAddr = base.parse().map_err(|_| invalid())?;
        let prefix_len: u32 = prefix_len.parse().map_err(|_| invalid())?;
        let prefix_len_max = if base.is_ipv4() { 32 } else { 128 };
        if prefix_len > prefix_len_max { Err(invalid()) } else { Ok(Self { base, prefix_len }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_contains_addresses_with_its_prefix() {
        let is_in = |address: &str, network: &str| {
            network.parse::<Network>().expect("a network").contains(address.parse().expect("an address"))
        };
        assert!(is_in("127.9.8.7", "127.0.0.0/8"));
        assert!(!is_in("128.0.0.1", "127.0.0.0/8"));
        assert!(is_in("10.0.0.7", "10.0.0.7/32") && !is_in("10.0.0.6", "10.0.0.7/32"));
        assert!(is_in("1.2.3.4", "0.0.0.0/0") && !is_in("::1", "0.0.0.0/0"));
        assert!(is_in("fd00::1", "fd00::/8") && !is_in("fe00::1", "fd00::/8"));
        for invalid in ["10.0.0.0", "10.0.0.0/33", "localhost/8", "10.0.0.0/x"] {
            assert!(invalid.parse::<Network>().is_err(), "{invalid}");
        }
    }
}
