package executor

import "time"

// Crash simulates a crash: it stops d's background work without removing any container.
func (d *Docker) Crash() {
	close(d.shutdownDeadline) // leaves the pool no time to remove its containers
	d.warm.CloseAndWait()
	d.shutdownDeadline = make(chan struct{}) // for the test's own cleanup
}

// ExpirePackageImages makes all package images expire.
func (d *Docker) ExpirePackageImages() { d.packages.Expiry = time.Nanosecond }
