package imagestore

import (
	"context"
	"fmt"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// pullTimeout limits the duration of one pull.
const pullTimeout = 30 * time.Minute

// pull pulls the image and reports its progress at most once a second. It calls onMessage for each message from the
// engine.
func (s *Store) pull(
	ctx context.Context, name string, options client.ImagePullOptions, report func(string), onMessage func(),
) error {
	stream, err := s.cfg.Puller.ImagePull(ctx, name, options)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }()

	layers := make(map[string]engineclient.Progress)
	lastReport := time.Now()
	return engineclient.ReadMessages(stream, func(m engineclient.Message) {
		if m.Status == "Downloading" && m.Progress.Total > 0 {
			layers[m.Layer] = m.Progress
		}
		onMessage()

		if time.Since(lastReport) >= time.Second && len(layers) > 0 {
			lastReport = time.Now()
			report(progress(layers))
		}
	})
}

func progress(layers map[string]engineclient.Progress) string {
	var sum engineclient.Progress
	for _, l := range layers {
		sum.Current += l.Current
		sum.Total += l.Total
	}
	return fmt.Sprintf("pulling: %s of %s in %s",
		display.Bytes(sum.Current), display.Bytes(sum.Total), display.Count(len(layers), "layer"))
}
