// Package vmtest tests the .deb on a real host: Debian 13 in QEMU, with cgroup v2, systemd, AppArmor and Docker's systemd
// driver. `make test-vm` builds the guest's image and the package, and runs it.
//
// The scenarios run once with overlay2 and once with the containerd store. TEST=containerd or TEST=overlay2/reboot selects
// some. They need root but no KVM; VM_ACCEL=kvm uses it. Without KVM, each store takes about 15 minutes on two busy cores.
// Keep the machine idle, because `narwhal doctor` gives an engine only 10 s. scripts/vm.sh builds the image, which takes
// 3 GB in ~/.cache/narwhal, and boots the same guest for manual tests.
//
// Invariant: the tests use only a user's interfaces: the package, the command line, the API and the host's own tools. The
// guest has no outside network.
//
// Start reading at TestHost.
package vmtest
