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
	storeBytes  = desc("store_bytes", "What this node keeps of a kind: files (caches and artifacts) or logs.", "store")
	storeBudget = desc("store_budget_bytes", "How much it keeps at most; beyond it the least recently used go.", "store")
	diskUsed    = desc("disk_used_ratio", "How much of the disk below the data directory is in use, from 0 to 1.")
	diskFull    = desc("disk_full", "1 where this node takes no jobs because its disk is full, else 0.")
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
