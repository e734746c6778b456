package filestore

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// record is what is stored about one copy: a line of JSON, and a line with its hash, which
// reveals damage.
type record struct {
	Chain  placement.ChainID `json:"chain"`
	Epoch  placement.Epoch   `json:"epoch"`
	SHA256 string            `json:"sha256"`
	Size   int64             `json:"size"`
	Staged bool              `json:"staged"`
	// Base is the content version that an upload was meant to follow, or that a pull has copied.
	// Older builds, which refuse unknown fields, ignore it unless the record is staged.
	Base placement.Revision `json:"base"`

	foreign bool // this and the following are stored in the origin file
	origin  string
	small   bool // the record and its content are in the shared file
}

// key identifies a record within a store.
type key struct {
	chain placement.ChainID
	epoch placement.Epoch
	sha   string
}

func (r record) key() key { return key{r.Chain, r.Epoch, r.SHA256} }

func (r record) blob() blobName { return blobName{r.Chain, r.SHA256} }

func (r record) copy() holder.Copy {
	c := holder.Copy{Chain: r.Chain, Epoch: r.Epoch, SHA256: r.SHA256, SizeBytes: r.Size, Staged: r.Staged, Foreign: r.foreign}
	c.Origin = r.origin
	if r.Staged {
		c.Base = r.Base
	} else {
		c.Version = r.Base
	}
	return c
}

func (r record) encode() ([]byte, error) {
	line, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%s\n%s\n", line, sumOf(line)), nil
}

func sumOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

func decodeRecord(b []byte) (record, error) {
	line, rest, _ := bytes.Cut(b, []byte{'\n'})
	if string(rest) != sumOf(line)+"\n" {
		return record{}, errors.New("the record has the wrong hash")
	}
	var r record
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return record{}, err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return record{}, errors.New("unexpected data after the record")
	}
	if _, err := placement.ParseChainID(string(r.Chain)); err != nil {
		return record{}, err
	}
	if r.SHA256 != "" {
		if err := checkSHA(r.SHA256); err != nil {
			return record{}, err
		}
	}
	if r.Size < 0 || r.SHA256 == "" && r.Size != 0 {
		return record{}, fmt.Errorf("invalid size of %d bytes", r.Size)
	}
	return r, nil
}
