package meter

import "github.com/prometheus/client_golang/prometheus"

// Store is the usage of one of this node's blob stores.
type Store struct {
	Name          string // "files" or "logs"
	Bytes, Budget int64
}

// storeCollector exports this node's disk usage on each scrape.
type storeCollector struct {
	list func() []Store
	disk func() (used float64, full bool)
}

var (
	storeBytes  = desc("store_bytes", "Bytes stored on this node, by store: files (caches and artifacts) or logs.", "store")
	storeBudget = desc("store_budget_bytes", "Size limit of a store. Above it, the least recently used blobs are evicted.", "store")
	diskUsed    = desc("disk_used_ratio", "Used fraction of the data directory's disk, from 0 to 1.")
	diskFull    = desc("disk_full", "1 if this node accepts no jobs because its disk is full, otherwise 0.")
)

// Describe implements prometheus.Collector.
func (c *storeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{storeBytes, storeBudget, diskUsed, diskFull} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *storeCollector) Collect(ch chan<- prometheus.Metric) {
	if c.list != nil {
		for _, s := range c.list() {
			gauge(ch, storeBytes, float64(s.Bytes), s.Name)
			gauge(ch, storeBudget, float64(s.Budget), s.Name)
		}
	}
	if c.disk != nil {
		used, full := c.disk()
		gauge(ch, diskUsed, used)
		gauge(ch, diskFull, boolValue(full))
	}
}
