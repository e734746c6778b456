package api

import (
	"encoding/json"
	"fmt"
)

// Quota is the quota of the replicated state: "auto" (a fifth of the smallest server's memory), "warn" (the
// same, but nothing is refused), "off", or a size such as "512MiB". In JSON it is a string.
type Quota string

// UnmarshalJSON reads a string or a number of bytes; null changes nothing.
func (q *Quota) UnmarshalJSON(data []byte) error {
	if len(data) > 0 && '0' <= data[0] && data[0] <= '9' {
		*q = Quota(data)
	} else if json.Unmarshal(data, (*string)(q)) != nil {
		return fmt.Errorf(`%.40s is not "auto", "warn", "off" or a size such as "512MiB"`, data)
	}
	return nil
}

// StateSize is the estimated memory of the replicated state on each server, beside its quota.
type StateSize struct {
	Bytes      int64      `json:"bytes"`       // what counts towards the quota
	KeptBytes  int64      `json:"kept_bytes"`  // of deleted chains and kept versions; they count beyond a quarter of the quota
	QuotaBytes int64      `json:"quota_bytes"` // 0: it is off, or no server's memory is known
	Enforced   bool       `json:"enforced"`    // false: nothing is refused
	Server     NullString `json:"server"`      // whose memory the quota is derived from; null: it is configured
}
