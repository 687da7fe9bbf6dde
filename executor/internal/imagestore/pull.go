package imagestore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/display"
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
	var (
		in         = json.NewDecoder(stream)
		layers     = make(map[string]layer)
		lastReport = time.Now()
	)
	for {
		var m pullMessage
		err := in.Decode(&m)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the engine's response: %w", err)
		case m.Error != "":
			return errors.New(m.Error)
		case m.ErrorDetail.Message != "":
			return errors.New(m.ErrorDetail.Message)
		case m.Status == "Downloading" && m.Detail.Total > 0:
			layers[m.ID] = m.Detail
		}
		onMessage()
		if time.Since(lastReport) >= time.Second && len(layers) > 0 {
			lastReport = time.Now()
			report(progress(layers))
		}
	}
}

// pullMessage is one line of the engine's response to a pull.
type pullMessage struct {
	Status string `json:"status"`
	ID     string `json:"id"`
	Error  string `json:"error"` // deprecated since API 1.48
	Detail layer  `json:"progressDetail"`

	ErrorDetail struct{ Message string } `json:"errorDetail"`
}

type layer struct {
	Current int64 `json:"current"` // bytes
	Total   int64 `json:"total"`
}

func progress(layers map[string]layer) string {
	var sum layer
	for _, l := range layers {
		sum.Current += l.Current
		sum.Total += l.Total
	}
	return fmt.Sprintf("pulling: %s of %s in %s",
		display.Bytes(sum.Current), display.Bytes(sum.Total), display.Count(len(layers), "layer"))
}
