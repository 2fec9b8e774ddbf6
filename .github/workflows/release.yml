# Publishes the npm packages, the image and the Helm chart of a tag such as v1.2.3, once it
# has passed the tests.
#
# The image and the chart go to GitHub's registry, unless the variable IMAGE_REGISTRY names another.
# npm needs a first publication by hand. CONTRIBUTING.md has the steps.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  version:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the package's version
        run: test "v$(node -p 'require("./package.json").version')" = "$GITHUB_REF_NAME"

  # The package carries mmap-io for each of these, so that it needs no install script.
  addons:
    needs: version
    strategy:
      matrix:
        node: [26]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 10
    # An addon may not load with C libraries that are older than those of its build.
    container: node:${{ matrix.node }}-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: npm run build:mmap-io
      - name: Load it
        run: node -e 'require(process.argv[1])' ./dist/native/*.node
      - uses: actions/upload-artifact@v7
        with:
          name: addon-${{ matrix.node }}-${{ matrix.runner }}
          path: dist/native/*.node
          if-no-files-found: error

  package:
    needs: addons
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/download-artifact@v8
        with:
          pattern: addon-*
          path: dist/native
          merge-multiple: true
      - run: npm ci
      # npm refuses a package whose repository differs from the one in its provenance.
      - name: Name the repository
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      # npm never replaces a version, so a repeated job skips what it has published before.
      - name: Publish
        run: |
          version=${GITHUB_REF_NAME#v}
          if [[ $version == *-* ]]; then tag=next; else tag=latest; fi
          publish() {
            if [ "$(npm view "$1@$version" version 2>/dev/null)" = "$version" ]; then return; fi
            npm publish "$2" --provenance --access public --tag "$tag"
          }
          publish cairnlog .
          node scripts/client-package.mjs client-package
          publish cairnlog-client ./client-package

  image:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - name: Log in
        env:
          IMAGE_REGISTRY: ${{ vars.IMAGE_REGISTRY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          TOKEN: ${{ github.token }}
        run: |
          # An image's name has no capitals. GitHub's token goes to no other registry.
          registry=${IMAGE_REGISTRY:-ghcr.io/${GITHUB_REPOSITORY_OWNER,,}}
          host=${registry%%/*}
          if [ "$host" = ghcr.io ] && [ -z "$REGISTRY_PASSWORD" ]; then
            REGISTRY_USER=$GITHUB_ACTOR REGISTRY_PASSWORD=$TOKEN
          fi
          : "${REGISTRY_USER:?set this secret for $host}" "${REGISTRY_PASSWORD:?set this secret for $host}"
          docker login "$host" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          helm registry login "$host" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          echo "REGISTRY=$registry" >> "$GITHUB_ENV"
      - name: Build and push the image
        run: |
          docker buildx build . --file deploy/Dockerfile --platform linux/amd64,linux/arm64 \
            --tag "$REGISTRY/cairn:${GITHUB_REF_NAME#v}" --provenance=true --sbom=true --push
      - name: Package the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          sed -i "s|^  repository: cairn$|  repository: $REGISTRY/cairn|" deploy/helm/values.yaml
          helm package deploy/helm --version "$version" --app-version "$version"
      - run: helm push "cairn-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"
