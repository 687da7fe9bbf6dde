# A mobile application that needs specific hosts and signs its builds.
# facts: branch=release/7
name: app
clone: {depth: 1, lfs: true, submodules: true}
timeout: 1h
jobs:
  android:
    image: android-sdk:36
    resources: {cpu: 4, memory: 8Gi}
    cache: [{key: "gradle-${checksum:gradle/wrapper/gradle-wrapper.properties}-${checksum:**/*.gradle.kts}", restore_keys: [gradle-], paths: [~/.gradle/caches, ~/.gradle/wrapper]}]
    steps:
      - {name: test, command: ./gradlew test}
      - {name: bundle, when: {branch: [main, release/*]}, secrets: [KEYSTORE, KEYSTORE_PASSWORD], command: ./gradlew bundleRelease}
    artifacts: {paths: ["app/build/outputs/**/*.aab"], reports: {junit: "app/build/test-results/**/*.xml"}, when: always}
  ios:
    labels: {os: darwin, xcode: "26"}
    image: ubuntu
    when: {branch: [main, release/*]}
    steps: [{name: build, command: ./build-ios.sh}]
