package executor

// Crash simulates a crash: it stops d's background work without removing any container.
func (d *Docker) Crash() {
	d.warm.mu.Lock()
	clear(d.warm.slots)
	d.warm.mu.Unlock()
	d.warm.closeAndWait()
}

// ExpirePackageImages makes the records of all package images older than DockerConfig.PackageExpiry.
func (d *Docker) ExpirePackageImages() {
	d.store.mu.Lock()
	defer d.store.mu.Unlock()
	for _, entry := range d.store.images {
		if p := entry.Packages; p != nil {
			p.Created = p.Created.Add(-d.cfg.PackageExpiry)
		}
	}
}
