package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// maxFileBytes limits how much is read from one file.
const maxFileBytes = 1 << 20

// WriteFile replaces the file at path atomically: after a crash, it has either the old or
// the new content. Once WriteFile has returned nil, the new content is durable. It must
// not be called concurrently for the same path.
func WriteFile(path string, data []byte) (err error) {
	temp := filepath.Join(filepath.Dir(path), ".tmp-"+filepath.Base(path))
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(temp)
		}
	}()
	_, err = file.Write(data)
	if err == nil {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// MakeDirs creates a directory and its missing parents with mode 0700, durably.
func MakeDirs(path string) error {
	if _, err := os.Stat(path); err == nil {
		return nil // if it is not a directory, the caller fails when it uses it
	}
	parent := filepath.Dir(path)
	if err := MakeDirs(parent); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return SyncDir(parent)
}

// SyncDir makes the file names in a directory durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if closeErr := dir.Close(); err == nil {
		err = closeErr
	}
	return err
}

// addChecksum returns a line followed by its checksum.
func addChecksum(line string) []byte {
	return fmt.Appendf(nil, "%s\ncrc32c %08x\n", line, checksum(line))
}

// stripChecksum checks and removes the checksum.
func stripChecksum(data []byte) (string, error) {
	line, rest, found := strings.Cut(string(data), "\n")
	if !found {
		return "", errors.New("no checksum")
	}
	if want := fmt.Sprintf("crc32c %08x\n", checksum(line)); rest != want {
		return "", errors.New("the checksum does not match the content")
	}
	return line, nil
}

func checksum(line string) uint32 {
	return crc32.Checksum([]byte(line), crc32.MakeTable(crc32.Castagnoli))
}

// readCheckedLine returns the line in a file; ok is false if the file does not exist.
func readCheckedLine(path string) (line string, ok bool, err error) {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	defer file.Close()
	var content bytes.Buffer
	if _, err := io.Copy(&content, io.LimitReader(file, maxFileBytes)); err != nil {
		return "", false, err
	}
	line, err = stripChecksum(content.Bytes())
	if err != nil {
		return "", false, &DamageError{File: path, Reason: err.Error()}
	}
	return line, true, nil
}

// readJSON decodes the line in a file; ok is false if the file does not exist.
func readJSON(path string, into any) (ok bool, err error) {
	line, ok, err := readCheckedLine(path)
	if err != nil || !ok {
		return false, err
	}
	if err := json.Unmarshal([]byte(line), into); err != nil {
		return false, &DamageError{File: path, Reason: err.Error()}
	}
	return true, nil
}
