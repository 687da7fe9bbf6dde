package archive

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
)

// A buffer that returns to the pool too early would receive the file's contents while another archive uses it.
func TestCanceledWriterWaitsForTheReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		buffer, _ := buffers.Get().(*[]byte)
		it := &item{ready: make(chan struct{}), data: buffer}
		p := &packer{ordered: make(chan *item, 1)}
		p.ordered <- it
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		done := make(chan error, 1)
		go func() { done <- p.write(ctx, tar.NewWriter(io.Discard)) }()
		synctest.Wait()
		if it.data == nil {
			t.Error("the buffer was released while its file was being read")
		}
		close(it.ready)
		if err := <-done; !errors.Is(err, context.Canceled) || it.data != nil {
			t.Errorf("got %v, buffer released: %t", err, it.data == nil)
		}
	})
}
