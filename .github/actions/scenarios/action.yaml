name: Scenarios
description: Holds a commit to the scenarios, to what was found before, and to new stories (`scenarios ci`).
inputs:
  program:
    description: The program `scenarios`, built from the commit that is to be judged.
    default: scenarios
  scenarios:
    description: Names or paths, with blanks between. All that come with the program when left out.
    default: ""
  shard:
    description: The share of this job, such as 1/4.
    default: 1/1
  for:
    description: Time for new stories.
    default: 5m
  seed:
    description: The first seed of the new stories.
    default: ${{ github.run_number }}00000
  generator:
    description: How seeds become scenarios, one of mixed, unscripted and scripted.
    default: mixed
  shrink:
    description: Whether to shrink failing scenarios. Set it to false when the `merge` action follows.
    default: "true"
  out:
    description: Folder for the summary, the reports and what fails. What is in its `found` is tried first.
    default: report
  artifact:
    description: Name under which that folder is uploaded, followed by the share.
    default: scenarios
runs:
  using: composite
  steps:
    - id: ci
      shell: bash
      env:
        PROGRAM: ${{ inputs.program }}
        SCENARIOS: ${{ inputs.scenarios }}
        SHARD: ${{ inputs.shard }}
        FOR: ${{ inputs.for }}
        SEED: ${{ inputs.seed }}
        GENERATOR: ${{ inputs.generator }}
        SHRINK: ${{ inputs.shrink }}
        OUT: ${{ inputs.out }}
      # With exec, the signal of a job that is cancelled reaches the program.
      run: |
        echo "share=${SHARD/\//-of-}" >>"$GITHUB_OUTPUT"
        read -ra names <<<"${SCENARIOS//$'\n'/ }"
        options=(--out "$OUT" --generator "$GENERATOR")
        if [ "$SHRINK" = false ]; then options+=(--no-shrink); fi
        exec "$PROGRAM" ci --color always --jobs "$(nproc)" --shard "$SHARD" --for "$FOR" --seed "$SEED" \
          "${options[@]}" -- "${names[@]}"
    - if: always()
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}-${{ steps.ci.outputs.share }}
        path: ${{ inputs.out }}
        overwrite: true
