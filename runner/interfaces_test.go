package runner

import (
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
)

// The runner finds these interfaces by type assertion. If a signature changed, it would silently skip the feature.
var (
	_ fileLister  = (*checkout.Mirrors)(nil)
	_ repoLocator = (*checkout.Mirrors)(nil)
	_ stager      = (*checkout.Mirrors)(nil)

	_ dirEmptier      = (*executor.Docker)(nil)
	_ imageLRU        = (*executor.Docker)(nil)
	_ imagePrefetcher = (*executor.Docker)(nil)
	_ dirLister       = (*executor.Docker)(nil)
	_ imageStore      = (*executor.Docker)(nil)
	_ preparer        = (*executor.Docker)(nil)
	_ prewarmer       = (*executor.Docker)(nil)
	_ renewer         = (*executor.Docker)(nil)
	_ renewer         = (*executor.Process)(nil)
	_ reviver         = (*executor.Docker)(nil)

	_ holderRecorder = cacheindex.Client{}
	_ logSyncer      = (*copies.Replicator)(nil)
)
