#!/usr/bin/env bash
# The sweep of action.yml. Its inputs come as variables, so that none is ever run as code.
set -euo pipefail

# xargs divides words at blanks, and knows quotes.
words=$(xargs printf '%s\n' <<<"${SCENARIOS-} ${ARGUMENTS-}")
arguments=()
[ -z "$words" ] || mapfile -t arguments <<<"$words"
[ -z "${SEEDS-}" ] || arguments+=(--seeds "$SEEDS")
[ -z "${FOR-}" ] || arguments+=(--for "$FOR")

# A file in an ignored folder, such as that of a build, is no setting of the project.
settings() {
    git ls-files --cached --others --exclude-standard ':(glob)**/seedbed.toml' 2>/dev/null || find . -name seedbed.toml
}

mkdir -p "$OUT"
if [ -z "${SEEDS-}${ARGUMENTS-}" ] && [ -z "$(settings)" ]; then
    exec "$SEEDBED" test "${arguments[@]}" --out "$OUT"
fi
# Seedbed itself prints the annotations, and writes the job's summary.
exec "$SEEDBED" sweep "${arguments[@]}" --pack --out "$OUT" --report "$OUT/report.html" --junit "$OUT/junit.xml"
