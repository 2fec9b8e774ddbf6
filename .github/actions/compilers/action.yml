name: Compilers
description: Installs micromamba, and GCC 16 as cc and c++. Debian 12's own GCC lacks C23.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # The wrappers select the system's headers and libraries, which Debian's packages are built with.
    - shell: bash
      run: |
        micromamba create -y -q -p "$RUNNER_TEMP/gcc" -c conda-forge gcc_impl_linux-64=16 gxx_impl_linux-64=16
        mkdir "$RUNNER_TEMP/compilers"
        for name in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec %q --sysroot=/ %s "$@"\n' "$RUNNER_TEMP/gcc/bin/x86_64-conda-linux-gnu-$name" \
            "-idirafter /usr/include/x86_64-linux-gnu -B/usr/lib/x86_64-linux-gnu" > "$RUNNER_TEMP/compilers/$name"
          chmod +x "$RUNNER_TEMP/compilers/$name"
        done
        echo "$RUNNER_TEMP/compilers" >> "$GITHUB_PATH"
