//go:build race

package sim

// defaultSeeds is small with the race detector, because each run is one goroutine.
const defaultSeeds = 100
