package supervise

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// maxSecretsSize is the maximum total size of a job's secrets, in bytes.
const maxSecretsSize = 1 << 20

// CheckSecretsSize returns an error if the secrets are too large for Begin.
func CheckSecretsSize(values map[string]string) error {
	size := 0
	for name, value := range values {
		size += len(name) + len(value)
	}
	if size > maxSecretsSize {
		return fmt.Errorf("the job's secrets total %d KiB, which exceeds the limit of %d KiB", size>>10, maxSecretsSize>>10)
	}
	return nil
}

// consumeSecretsFile reads SecretsFile and truncates it. The file exists only if the job was started by an older
// narwhal whose binary was replaced while it was running.
func consumeSecretsFile(dir string) (values map[string]string, err error) {
	file, err := os.OpenFile(filepath.Join(dir, SecretsFile), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read secrets: %w", err)
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(io.LimitReader(file, maxSecretsSize))
	if err != nil {
		return nil, fmt.Errorf("read secrets: %w", err)
	}
	if err := file.Truncate(0); err != nil {
		return nil, fmt.Errorf("read secrets: truncate the file: %w", err)
	}
	if len(data) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(data, &values); err != nil {
		return nil, errors.New("read secrets: the file is not a JSON object of strings") // err could quote a secret
	}
	return values, nil
}

// setNonDumpable keeps other processes of the same user from reading this process's memory.
func setNonDumpable() error {
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("protect the supervisor's memory from the steps: %w", err)
	}
	return nil
}
