package channel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/lib/display"
)

// SaveFiles packs files as a cache, saves it like Save, and returns its size. A limit of 0 means none.
func (c *Client) SaveFiles(ctx context.Context, r Request, limit int64, files archive.PackOptions) (size int64, err error) {
	f, err := c.TempFile()
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name()) // unless the node has it

	files.Cache = true
	if _, err = archive.Pack(ctx, f, files); err == nil {
		size, err = f.Seek(0, io.SeekCurrent)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, err
	}
	if limit > 0 && size > limit {
		return 0, fmt.Errorf("%w of %s", ErrTooLarge, display.Bytes(limit))
	}
	return size, c.Save(r, f.Name())
}

// ErrTooLarge is returned by SaveFiles if the archive exceeds the limit.
var ErrTooLarge = errors.New("it exceeds this node's limit")
