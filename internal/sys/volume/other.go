//go:build !linux && !darwin

package volume

import "errors"

// Size returns an error, because it is not implemented on this system.
func Size(string) (freeBytes, totalBytes int64, err error) {
	return 0, 0, errors.New("volumes cannot be measured on this system")
}
