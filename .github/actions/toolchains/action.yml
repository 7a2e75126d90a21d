name: Toolchains
description: Installs what the wide tests expect on the PATH. They install everything else themselves.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: tests/clients/go/go.mod
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    # The builds of actions/setup-python need a newer C library than Debian 12 has.
    - uses: mamba-org/setup-micromamba@v2
      with:
        environment-name: python
        create-args: python=3.15 pip
    - run: echo "$MAMBA_ROOT_PREFIX/envs/python/bin" >>"$GITHUB_PATH"
      shell: bash
