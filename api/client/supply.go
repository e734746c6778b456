package client

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
)

// Supply is the content that a chain names, but has lost.
type Supply struct {
	Chain string
	Bytes []byte // at most [api.SupplyBytesMax]
}

// SupplyContents stores up to [api.SupplyContentsMax] small contents at once, and returns a result for each. It
// replaces no content: other bytes than a chain names get the code stale-content.
func (c *Client) SupplyContents(ctx context.Context, all []Supply, opts ...CallOption) ([]api.BatchResult, error) {
	var body bytes.Buffer
	archive := tar.NewWriter(&body)
	for _, one := range all {
		err := archive.WriteHeader(&tar.Header{Name: one.Chain, Size: int64(len(one.Bytes)), Typeflag: tar.TypeReg})
		if err == nil {
			_, err = archive.Write(one.Bytes)
		}
		if err != nil {
			return nil, fmt.Errorf("encode the content of chain %q: %w", one.Chain, err)
		}
	}
	if err := archive.Close(); err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	k := newCall(http.MethodPost, "/v1/chains:supply", opts)
	k.raw = body.Bytes()
	k.header.Set("Content-Type", "application/octet-stream")
	out, err := get[api.BatchResults](ctx, c, k)
	if err != nil {
		return nil, err
	}
	return out.Results, nil
}
