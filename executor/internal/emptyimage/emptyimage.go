// Package emptyimage creates images without files, for containers that run only narwhal's mounted binary. Such an image
// needs no registry, and cannot make the container run a job's code.
package emptyimage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/moby/moby/client"
)

// Create creates the image with the given name and labels.
func Create(ctx context.Context, api client.ImageAPIClient, name string, labels map[string]string) error {
	const emptyTarSize = 1024
	source := client.ImageImportSource{Source: bytes.NewReader(make([]byte, emptyTarSize)), SourceName: "-"}
	var options client.ImageImportOptions
	for key, value := range labels {
		options.Changes = append(options.Changes, fmt.Sprintf("LABEL %s=%q", key, value))
	}

	progress, err := api.ImageImport(ctx, source, name, options)
	if err == nil {
		_, err = io.Copy(io.Discard, progress)
		err = errors.Join(err, progress.Close())
	}
	if err != nil {
		return fmt.Errorf("create an empty image: %w", err)
	}
	return nil
}
