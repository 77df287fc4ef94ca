#!/usr/bin/env bash
# The sweep of action.yml. Its inputs come as variables, so that none is ever run as code.
set -euo pipefail

# xargs divides words at blanks, and knows quotes.
words=$(xargs printf '%s\n' <<<"${SCENARIOS-} ${ARGUMENTS-}")
arguments=()
[ -z "$words" ] || mapfile -t arguments <<<"$words"
[ -z "${SEEDS-}" ] || arguments+=(--seeds "$SEEDS")
[ -z "${FOR-}" ] || arguments+=(--for "$FOR")

mkdir -p "$OUT"
if [ -z "${SEEDS-}${ARGUMENTS-}" ] && [ -z "$(find . -name seedbed.toml -print -quit)" ]; then
    exec "$SEEDBED" test "${arguments[@]}" --out "$OUT"
fi
# Seedbed itself prints the annotations, and writes the job's summary.
exec "$SEEDBED" sweep "${arguments[@]}" --pack --out "$OUT" --report "$OUT/report.html" --junit "$OUT/junit.xml"
