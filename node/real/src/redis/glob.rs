//! The patterns of `SCAN … MATCH`, over bytes: `*`, `?`, `[a-z]`, `[^a]` and `\` (redis.io, "KEYS").

/// The bytes with which every match begins.
pub(super) fn prefix(pattern: &[u8]) -> Vec<u8> {
    let (mut prefix, mut rest) = (Vec::new(), pattern);
    loop {
        match rest {
            [] | [b'*' | b'?' | b'[', ..] => return prefix,
            [b'\\', byte, behind @ ..] | [byte, behind @ ..] => {
                prefix.push(*byte);
                rest = behind;
            }
        }
    }
}

/// Takes time of at most the product of the lengths: only the last `*` is ever tried again.
pub(super) fn matches(mut pattern: &[u8], mut key: &[u8]) -> bool {
    let mut retry = None;
    loop {
        if let [b'*', behind @ ..] = pattern {
            (pattern, retry) = (behind, Some((behind, key)));
            continue;
        }
        let Some((byte, rest)) = key.split_first() else { return pattern.is_empty() };
        match (step(pattern, *byte), retry) {
            (Some(behind), _) => (pattern, key) = (behind, rest),
            (None, Some((behind, [_, later @ ..]))) => {
                (pattern, key, retry) = (behind, later, Some((behind, later)));
            }
            (None, _) => return false,
        }
    }
}

/// The rest of the pattern, if its first element matches the byte.
fn step(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_negated, mut rest) = match pattern {
        [] => return None,
        [b'?', behind @ ..] => return Some(behind),
        [b'[', b'^', class @ ..] => (true, class),
        [b'[', class @ ..] => (false, class),
        [b'\\', literal, behind @ ..] | [literal, behind @ ..] => {
            return (*literal == byte).then_some(behind);
        }
    };
    let mut is_in = false;
    loop {
        let (low, high, behind) = match rest {
            [] => return (is_in != is_negated).then_some(rest),
            [b']', behind @ ..] => return (is_in != is_negated).then_some(behind),
            [b'\\', one, behind @ ..] => (one, one, behind),
            [from, b'-', to, behind @ ..] => (from.min(to), from.max(to), behind),
            [one, behind @ ..] => (one, one, behind),
        };
        is_in |= (*low..=*high).contains(&byte);
        rest = behind;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_redis_documents() {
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
                assert!(matches(pattern.as_bytes(), key), "{pattern} {key:?}");
                assert!(key.starts_with(&prefix(pattern.as_bytes())));
            }
            assert!(!others.split(' ').any(|key| matches(pattern.as_bytes(), key.as_bytes())), "{pattern}");
        }
        assert_eq!(prefix(b"a\\*b*c"), b"a*b");
    }
}
