package executor

import (
	"context"
	"time"
)

// Crash simulates a crash: it stops d's background work without removing any container.
func (d *Docker) Crash() {
	close(d.shutdownDeadline) // leaves the pool no time to remove its containers
	d.closePools()
	d.shutdownDeadline = make(chan struct{}) // for the test's own cleanup
}

// ExpirePackageImages makes all package images expire.
func (d *Docker) ExpirePackageImages() { d.packages.Expiry = time.Nanosecond }

// CleanupImage returns the ID of the image that EmptyDir would use.
func (d *Docker) CleanupImage(ctx context.Context) (string, error) { return d.cleanupImage(ctx) }

// LimitNamespaces sets the maximum number of namespace holders.
func (d *Docker) LimitNamespaces(n int) { d.namespaces.Limit = n }

// FreeNamespaces returns the IDs of the holders that no job uses.
func (d *Docker) FreeNamespaces() []string { return d.namespaces.Free() }

// SetEngineDown records that the engine has failed its probes for long.
func (d *Docker) SetEngineDown(ctx context.Context, err error) {
	d.health.record(ctx, time.Now(), nil)
	d.health.record(ctx, time.Now().Add(-engineGrace), err)
}

// IsBusy reports whether a slow start would get more time.
func (d *Docker) IsBusy(ctx context.Context) bool { return d.startedRecently(ctx) }
