package supervise

import (
	"errors"
	"os"
	"sync"
	"testing"
	"time"
)

// TestPTYReadDeadline checks that a deadline interrupts a read from the master while the slave is open. Without that,
// a process that left its session and holds the terminal would keep an exec session from ending.
func TestPTYReadDeadline(t *testing.T) {
	master, slave, err := openPTY()
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer slave.Close() // ends the read if the deadline does not
	if err := resize(master, Size{Rows: 24, Columns: 80}); err != nil {
		t.Fatal(err)
	}
	if err := master.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	reading.Go(func() {
		_, err := master.Read(make([]byte, 1))
		result <- err
	})
	select {
	case err := <-result:
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Read error = %v, want ErrDeadlineExceeded", err)
		}
	case <-time.After(30 * time.Second):
		t.Error("Read is still blocked after its deadline")
	}
}
