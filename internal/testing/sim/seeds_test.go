//go:build !race

package sim

// defaultSeeds takes about half a minute on two cores.
const defaultSeeds = 1000
