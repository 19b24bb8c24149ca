# From another repository: `uses: OWNER/REPOSITORY/.github/actions/merge@REF`, with the same REF as the shards.
name: Merge scenarios
description: Merges the results uploaded by the shards of the `scenarios` action into one report (`scenarios merge`).
inputs:
  program:
    description: >-
      Path of the `scenarios` binary. Must be the same build that ran the shards. Defaults to `scenarios` on the PATH.
      If there is none, the action builds it from its own checkout and caches it.
    default: ""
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
    - id: program
      shell: bash
      env:
        PROGRAM: ${{ inputs.program }}
      run: |
        "$GITHUB_ACTION_PATH/../scenarios/program" find "$PROGRAM"
    - id: cache
      if: steps.program.outputs.cache-key != ''
      uses: actions/cache/restore@v5
      with:
        path: ${{ steps.program.outputs.path }}
        key: ${{ steps.program.outputs.cache-key }}
    - id: build
      if: steps.program.outputs.cache-key != '' && steps.cache.outputs.cache-hit != 'true'
      shell: bash
      env:
        PROGRAM: ${{ steps.program.outputs.path }}
        SOURCE: ${{ steps.program.outputs.source }}
      run: |
        "$GITHUB_ACTION_PATH/../scenarios/program" build "$PROGRAM" "$SOURCE"
    # Saved here because actions/cache saves only at the end of a job that succeeds.
    - if: steps.build.outcome == 'success'
      uses: actions/cache/save@v5
      with:
        path: ${{ steps.program.outputs.path }}
        key: ${{ steps.program.outputs.cache-key }}
    - uses: actions/download-artifact@v8
      with:
        pattern: ${{ inputs.shards }}-*-of-*
        path: ${{ runner.temp }}/shards
    - shell: bash
      env:
        PROGRAM: ${{ steps.program.outputs.path }}
        REQUIRE_COVERAGE: ${{ inputs.require-coverage }}
        OUT: ${{ inputs.out }}
      run: |
        options=(--color always --out "$OUT")
        if [ "$REQUIRE_COVERAGE" = true ]; then options+=(--require-coverage); fi
        exec "$PROGRAM" merge "${options[@]}" "$RUNNER_TEMP/shards"
    - if: always()
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.out }}
        overwrite: true
