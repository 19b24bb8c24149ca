name: Merge scenarios
description: Merges the results uploaded by the shards of the `scenarios` action into one report (`scenarios merge`).
inputs:
  program:
    description: Path of the `scenarios` binary. Must be the same build that ran the shards.
    default: scenarios
  shards:
    description: The `artifact` input of the shards.
    default: scenarios
  require-coverage:
    description: Whether to fail unless the shards together reached every planner rule, action and waiting reason.
    default: "false"
  out:
    description: Output directory for the reports and the smallest failing scenario for each cause.
    default: merged
  artifact:
    description: Name of the artifact that the output directory is uploaded as.
    default: merged
runs:
  using: composite
  steps:
    - uses: actions/download-artifact@v4
      with:
        pattern: ${{ inputs.shards }}-*-of-*
        path: ${{ runner.temp }}/shards
    - shell: bash
      env:
        PROGRAM: ${{ inputs.program }}
        REQUIRE_COVERAGE: ${{ inputs.require-coverage }}
        OUT: ${{ inputs.out }}
      run: |
        options=(--color always --out "$OUT")
        if [ "$REQUIRE_COVERAGE" = true ]; then options+=(--require-coverage); fi
        exec "$PROGRAM" merge "${options[@]}" "$RUNNER_TEMP/shards"
    - if: always()
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.out }}
        overwrite: true
