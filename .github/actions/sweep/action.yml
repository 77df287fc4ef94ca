name: Seedbed sweep
description: Tests or sweeps scenarios, lists and annotates their findings, and uploads reports, replays and bundles.
inputs:
  scenarios:
    description: Files, folders or built-in names. The default is that of seedbed.toml, or the scenario of the folder.
  seeds:
    description: The seeds of a sweep, such as 0..1000. Without seeds, arguments or a seedbed.toml, the action calls `seedbed test`.
  for:
    description: The time of the search, such as 10m.
  arguments:
    description: Further flags of `seedbed sweep`.
  seedbed:
    description: The installed binary.
    default: seedbed
  artifact:
    description: The name of the upload. Each sweep of a workflow needs its own.
    default: seedbed-runs
runs:
  using: composite
  steps:
    # The report compares its findings with these. A cache's key can be written only once, so each run has its own.
    - uses: actions/cache/restore@v4
      with:
        path: runs/${{ inputs.artifact }}/findings
        key: findings/${{ inputs.artifact }}/${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: findings/${{ inputs.artifact }}/
    - run: bash "$GITHUB_ACTION_PATH/sweep.sh"
      shell: bash
      env:
        SCENARIOS: ${{ inputs.scenarios }}
        SEEDS: ${{ inputs.seeds }}
        FOR: ${{ inputs.for }}
        ARGUMENTS: ${{ inputs.arguments }}
        SEEDBED: ${{ inputs.seedbed }}
        OUT: runs/${{ inputs.artifact }}
    - uses: actions/cache/save@v4
      if: always()
      with:
        path: runs/${{ inputs.artifact }}/findings
        key: findings/${{ inputs.artifact }}/${{ github.run_id }}-${{ github.run_attempt }}
    - uses: actions/upload-artifact@v4
      if: always()
      with:
        name: ${{ inputs.artifact }}
        path: runs/${{ inputs.artifact }}
