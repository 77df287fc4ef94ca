//! The patterns of `SCAN … MATCH`, over bytes: `*`, `?`, `[a-z]`, `[^a]` and `\` (redis.io, "KEYS").

/// The bytes with which every match begins.
pub(super) fn prefix(pattern: &[u8]) -> Vec<u8> {
    let (mut prefix, mut rest) = (Vec::new(), pattern);
    loop {
        match rest {
            [] | [b'*' | b'?' | b'[', ..] => return prefix,
            [b'\\', byte, tail @ ..] | [byte, tail @ ..] => {
                prefix.push(*byte);
                rest = tail;
            }
        }
    }
}

/// Whether the key matches. Only the last `*` backtracks, so the time is at most the product of both lengths.
pub(super) fn matches(mut pattern: &[u8], mut key: &[u8]) -> bool {
    let mut retry = None;
    loop {
        if let [b'*', tail @ ..] = pattern {
            (pattern, retry) = (tail, Some((tail, key)));
            continue;
        }
        let Some((byte, rest)) = key.split_first() else { return pattern.is_empty() };
        match (match_byte(pattern, *byte), retry) {
            (Some(tail), _) => (pattern, key) = (tail, rest),
            (None, Some((tail, [_, later @ ..]))) => {
                (pattern, key, retry) = (tail, later, Some((tail, later)));
            }
            (None, _) => return false,
        }
    }
}

/// The rest of the pattern, if its first element matches the byte.
fn match_byte(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_negated, mut rest) = match pattern {
        [] => return None,
        [b'?', tail @ ..] => return Some(tail),
        [b'[', b'^', class @ ..] => (true, class),
        [b'[', class @ ..] => (false, class),
        [b'\\', literal, tail @ ..] | [literal, tail @ ..] => {
            return (*literal == byte).then_some(tail);
        }
    };
    let mut is_in = false;
    loop {
        let (low, high, tail) = match rest {
            [] => return (is_in != is_negated).then_some(rest),
            [b']', tail @ ..] => return (is_in != is_negated).then_some(tail),
            [b'\\', one, tail @ ..] => (one, one, tail),
            [from, b'-', to, tail @ ..] => (from.min(to), from.max(to), tail),
            [one, tail @ ..] => (one, one, tail),
        };
        is_in |= (*low..=*high).contains(&byte);
        rest = tail;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glob_patterns_match_redis_documentation() {
        for (pattern, matching, others) in [
            ("h?llo", "hello hallo", "hllo heello"),
            ("h*llo", "hllo heeeello hllollo", "hell hellos"),
            ("h[ae]llo", "hello hallo", "hillo"),
            ("h[^e]llo", "hallo", "hello hllo"),
            ("h[a-b]llo", "hallo hbllo", "hcllo"),
            ("a\\*b*", "a*b a*bc", "axb"),
            ("*a*a*a*a*a*a*a*a*a*b", "aaaaaaaaab", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"),
        ] {
            for key in matching.split(' ').map(str::as_bytes) {
                assert!(matches(pattern.as_bytes(), key), "{pattern} should match {key:?}");
                assert!(key.starts_with(&prefix(pattern.as_bytes())));
            }
            assert!(
                !others.split(' ').any(|key| matches(pattern.as_bytes(), key.as_bytes())),
                "{pattern} should match none of: {others}"
            );
        }
        assert_eq!(prefix(b"a\\*b*c"), b"a*b");
    }
}
