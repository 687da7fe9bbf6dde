// Package vmtest tests the .deb on a real host: Debian 13 in QEMU, with cgroup v2, systemd, AppArmor and Docker's systemd
// driver. `make test-vm` builds the guest's image and the package, and runs it.
//
// Invariant: the tests use only a user's interfaces: the package, the command line, the API and the host's own tools. The
// guest has no outside network.
//
// Start reading at TestHost.
package vmtest
