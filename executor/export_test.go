package executor

import "time"

// Crash simulates a crash: it stops d's background work without removing any container.
func (d *Docker) Crash() {
	d.warm.mu.Lock()
	clear(d.warm.slots)
	d.warm.mu.Unlock()
	d.warm.closeAndWait()
}

// ExpirePackageImages makes all package images expire.
func (d *Docker) ExpirePackageImages() { d.packages.Expiry = time.Nanosecond }
