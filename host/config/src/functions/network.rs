//! Functions for IP prefixes in CIDR notation.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::{strings, to_text, values};
use super::exact::{to_integer, unsupported};

const NO_ROOM: &str = "the prefix has too few addresses";

/// A range of addresses.
#[derive(Clone, Copy)]
struct Prefix {
    first: u128,
    /// The number of bits that vary.
    host_bits: u32,
    /// The size of an address in bits.
    width: u32,
}

/// The largest number that has `bits` bits.
fn ones(bits: u32) -> u128 {
    u128::MAX.checked_shr(u128::BITS - bits).unwrap_or(0)
}

impl Prefix {
    fn parse(text: &str) -> Result<Self, String> {
        let (address, length) = text
            .split_once('/')
            .ok_or("expected a prefix in CIDR notation")?;
        let address = Self::of_address(address)?;
        let is_decimal = length.bytes().all(|byte| byte.is_ascii_digit());
        let length = length.parse().ok().filter(|_| is_decimal);
        let host_bits = length.and_then(|length| address.width.checked_sub(length));
        let host_bits = host_bits.ok_or("invalid prefix length")?;
        Ok(Self {
            first: address.first & !ones(host_bits),
            host_bits,
            ..address
        })
    }

    /// OpenTofu also accepts leading zeros, and treats a mapped address partly as IPv4.
    fn of_address(text: &str) -> Result<Self, String> {
        let (first, width) = match text.parse() {
            Ok(IpAddr::V4(address)) => (address.to_bits().into(), Ipv4Addr::BITS),
            Ok(IpAddr::V6(address)) if address.to_ipv4_mapped().is_none() => {
                (address.to_bits(), Ipv6Addr::BITS)
            }
            _ => return Err(unsupported("this form of address")),
        };
        Ok(Self {
            first,
            host_bits: 0,
            width,
        })
    }

    fn last(self) -> u128 {
        self.first | ones(self.host_bits)
    }

    fn address(self, bits: u128) -> Result<String, String> {
        match (u32::try_from(bits), Ipv6Addr::from_bits(bits)) {
            (Ok(bits), _) if self.width == Ipv4Addr::BITS => {
                Ok(Ipv4Addr::from_bits(bits).to_string())
            }
            (_, address) if address.to_ipv4_mapped().is_none() => Ok(address.to_string()),
            _ => Err(unsupported("IPv4-mapped addresses")),
        }
    }

    /// The first subnet whose prefix is longer by `bits`.
    fn extend(self, bits: &Value) -> Result<Self, String> {
        let bits = u32::try_from(to_integer(bits)?)
            .ok()
            .filter(|bits| *bits <= 32);
        let bits = bits.ok_or_else(|| unsupported("new bits outside 0 to 32"))?;
        let host_bits = self.host_bits.checked_sub(bits).ok_or(NO_ROOM)?;
        Ok(Self { host_bits, ..self })
    }

    fn to_value(self) -> Result<Value, String> {
        let length = self.width - self.host_bits;
        Ok(format!("{}/{length}", self.address(self.first)?).into())
    }
}

pub(super) fn cidrcontains(arguments: FuncArgs) -> Result<Value, String> {
    let [outer, inner] = strings(arguments)?;
    let outer = Prefix::parse(&outer)?;
    let inner = match inner.contains('/') {
        true => Prefix::parse(&inner)?,
        false => Prefix::of_address(&inner)?,
    };
    if outer.width != inner.width {
        return Err("the addresses are of different families".to_owned());
    }
    inner.address(inner.last())?;
    Ok((outer.first <= inner.first && inner.last() <= outer.last()).into())
}

/// A negative host number counts from the end.
pub(super) fn cidrhost(arguments: FuncArgs) -> Result<Value, String> {
    let [prefix, number] = values(arguments)?;
    let (prefix, number) = (Prefix::parse(&to_text(prefix)?)?, to_integer(&number)?);
    let distance = u128::from(number.unsigned_abs());
    let offset = match number < 0 {
        true => ones(prefix.host_bits).checked_sub(distance - 1),
        false => Some(distance).filter(|it| *it <= ones(prefix.host_bits)),
    };
    Ok(prefix
        .address(prefix.first | offset.ok_or(NO_ROOM)?)?
        .into())
}

pub(super) fn cidrnetmask(arguments: FuncArgs) -> Result<Value, String> {
    let [prefix] = strings(arguments)?;
    let prefix = Prefix::parse(&prefix)?;
    if prefix.width != Ipv4Addr::BITS {
        return Err("only IPv4 prefixes have a netmask".to_owned());
    }
    Ok(prefix
        .address(ones(prefix.width) ^ ones(prefix.host_bits))?
        .into())
}

pub(super) fn cidrsubnet(arguments: FuncArgs) -> Result<Value, String> {
    let [prefix, bits, number] = values(arguments)?;
    let prefix = Prefix::parse(&to_text(prefix)?)?;
    let mut subnet = prefix.extend(&bits)?;
    let number = u128::try_from(to_integer(&number)?);
    let number = number.map_err(|_| unsupported("a negative subnet number"))?;
    if number > ones(prefix.host_bits - subnet.host_bits) {
        return Err(NO_ROOM.to_owned());
    }
    subnet.first |= number.checked_shl(subnet.host_bits).unwrap_or(0);
    subnet.to_value()
}

/// Allocates consecutive subnets, each aligned to its size.
pub(super) fn cidrsubnets(arguments: FuncArgs) -> Result<Value, String> {
    let (prefix, sizes) = arguments.split_first().ok_or("expected a prefix")?;
    let prefix = Prefix::parse(&to_text(prefix.clone())?)?;
    // OpenTofu starts at the subnet before the prefix, which wraps around here.
    if prefix.first == 0 {
        return Err(unsupported("a prefix that starts at address zero"));
    }
    let mut used = prefix.first - 1;
    let allocate = |bits| {
        let mut subnet = prefix.extend(bits)?;
        if subnet.host_bits == prefix.host_bits {
            return Err("a subnet must extend the prefix by at least one bit".to_owned());
        }
        let first = (used | ones(subnet.host_bits)).checked_add(1);
        subnet.first = first
            .filter(|first| *first <= prefix.last())
            .ok_or(NO_ROOM)?;
        used = subnet.last();
        subnet.to_value()
    };
    sizes
        .iter()
        .map(allocate)
        .collect::<Result<_, _>>()
        .map(Value::Array)
}
