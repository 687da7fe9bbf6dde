package backup

import (
	"cmp"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/snapshot"
)

// NewHeader returns the header for a backup of the state at index, with the keys of the node in dataDir. The caller must
// fix the state first, so that the keys decrypt it even during a key rotation.
func NewHeader(dataDir string, index uint64, version string) (snapshot.Header, error) {
	keys, err := cluster.ReadKeys(dataDir)
	if err != nil {
		return snapshot.Header{}, err
	}
	header := snapshot.Header{
		ClusterID: keys.ClusterID, Generation: keys.Generation, Index: index, SavedAt: time.Now().UTC(), SavedBy: version,
	}
	header.Keys, err = keys.Marshal()
	return header, err
}

// Write encrypts a backup to w, and inspects it at the same time. If that fails, or if accept is not nil and rejects the
// report, Write leaves out the end of the file, so that no reader takes it for a whole one.
func Write(
	w io.Writer, passphrase string, header snapshot.Header, stream io.Reader, accept func(Report) error,
) (report Report, err error) {
	err = pipe(func(plain io.Writer) (err error) {
		if report, err = Inspect(header, io.TeeReader(stream, plain)); err == nil && accept != nil {
			err = accept(report)
		}
		return err
	}, func(plain io.Reader) error { return snapshot.Write(w, passphrase, header, plain) })
	return report, err
}

// pipe connects two functions, and returns the error of the one that failed first. If write fails, read gets an error
// other than io.EOF.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	first := make(chan error, 2)
	var writer errgroup.Group
	writer.Go(func() error {
		if err := write(w); err != nil {
			first <- err
			return w.CloseWithError(io.ErrClosedPipe)
		}
		return w.Close()
	})
	if err := read(r); err != nil {
		first <- err
	}
	err := cmp.Or(r.Close(), writer.Wait())
	close(first)
	return cmp.Or(<-first, err)
}
