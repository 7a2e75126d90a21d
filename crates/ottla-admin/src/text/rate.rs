//! Parses a rate in bytes per second, for throttles and quotas.

/// Parses a rate with an optional unit: `4096`, `50M`, `1GiB/s`.
pub fn parse_rate(text: &str) -> Result<u64, &'static str> {
    let text = text.to_ascii_lowercase();
    let text = text.trim_end_matches("/s").trim_end_matches('b');
    let units =
        [("k", 1e3), ("m", 1e6), ("g", 1e9), ("ki", 1_024.0), ("mi", 1_048_576.0), ("gi", 1_073_741_824.0), ("", 1.0)];
    let bytes =
        units.iter().find_map(|(unit, bytes)| Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * bytes));
    let bytes = bytes.ok_or("expected bytes per second, such as 50M or 1GiB")?;
    if (1e3..=1e12).contains(&bytes) { Ok(bytes as u64) } else { Err("expected 1K to 1000G bytes per second") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_bytes_with_any_usual_unit() {
        let rates = ["4096", "50M", "1.5 kB/s", "1GiB"].map(|text| parse_rate(text).unwrap());
        assert_eq!(rates, [4096, 50_000_000, 1_500, 1 << 30]);
        for wrong in ["", "M", "50", "-1", "NaN", "inf", "50Mbit"] {
            assert!(parse_rate(wrong).is_err(), "{wrong}");
        }
    }
}
