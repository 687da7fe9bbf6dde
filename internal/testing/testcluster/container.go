package testcluster

import "strings"

// ContainerJob returns the ID of the job that a container belongs to, or "". A pre-warmed container never gets the
// job's labels. It is renamed from narwhal-NODE-warm-ID to narwhal-NODE-JOB-ATTEMPT-TOKEN.
func ContainerJob(name string, labels map[string]string) string {
	if parts := strings.Split(name, "-"); labels["narwhal.role"] == "warm" && len(parts) > 2 && parts[2] != "warm" {
		return parts[2]
	}
	return labels["narwhal.job"]
}
