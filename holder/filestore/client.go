package filestore

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Client reads and writes content on other nodes through their Handler. It is a [Fetcher].
type Client struct {
	// HTTP dials node ports. It must not set an overall timeout, since a transfer may take
	// hours; contexts limit the calls. With an ExpectContinueTimeout in its transport, an
	// upload that is refused sends no content.
	HTTP *http.Client
	// Check makes the other node verify the hash while it sends, for callers that do not
	// verify it themselves.
	Check bool
}

var _ Fetcher = Client{}

// Fetch implements [Fetcher].
func (c Client) Fetch(ctx context.Context, src placement.Source, chain placement.ChainID, sha256 string, offsetBytes int64) (io.ReadCloser, int64, error) {
	query := url.Values{}
	if c.Check {
		query.Set(checkQuery, "1")
	}
	req, err := http.NewRequestWithContext(transport.ForNode(ctx, string(src.Node)), http.MethodGet, contentURL(src.Address, chain, sha256, query), http.NoBody)
	if err != nil {
		return nil, 0, err
	}
	want := http.StatusOK
	if offsetBytes > 0 {
		want = http.StatusPartialContent
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offsetBytes))
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return nil, 0, err
	}
	if resp.StatusCode != want {
		defer resp.Body.Close()
		return nil, 0, responseError(resp)
	}
	size := resp.ContentLength
	if offsetBytes > 0 {
		size, err = wholeSize(resp.Header.Get("Content-Range"), offsetBytes)
	}
	if err == nil && size < 0 {
		err = errors.New("the response has no Content-Length")
	}
	if err != nil {
		resp.Body.Close()
		return nil, 0, err
	}
	return resp.Body, size, nil
}

// Prove implements [Fetcher].
func (c Client) Prove(ctx context.Context, src placement.Source, chain placement.ChainID, sha256 string, salt []byte, alive func()) (string, error) {
	query := url.Values{"salt": {hex.EncodeToString(salt)}}
	req, err := http.NewRequestWithContext(transport.ForNode(ctx, string(src.Node)), http.MethodGet, contentURL(src.Address, chain, sha256+"/proof", query), http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		if err := responseError(resp); !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
		return "", nil
	}
	var p proofAnswer
	if err := json.NewDecoder(io.LimitReader(aliveReader{resp.Body, alive}, 1<<20)).Decode(&p); err != nil {
		return "", fmt.Errorf("read the proof: %w", err)
	}
	if p.Proof == "" {
		return "", fmt.Errorf("the other node cannot read its copy: %s", p.Detail)
	}
	return p.Proof, nil
}

// wholeSize returns the size in a Content-Range of the form "bytes offset-end/size".
func wholeSize(contentRange string, offset int64) (int64, error) {
	rest, ok := strings.CutPrefix(contentRange, fmt.Sprintf("bytes %d-", offset))
	_, size, found := strings.Cut(rest, "/")
	n, err := strconv.ParseInt(size, 10, 64)
	if !ok || !found || err != nil {
		return 0, fmt.Errorf("the response has the range %q, but the request asked for bytes from %d on", contentRange, offset)
	}
	return n, nil
}

// Store uploads content to the node at address. [transport.ForNode] says which node that must be.
func (c Client) Store(ctx context.Context, address string, u Upload, body io.Reader) (Stored, error) {
	query := url.Values{"epoch": {strconv.FormatUint(uint64(u.Epoch), 10)}, "base": {strconv.FormatUint(uint64(u.Base), 10)}}
	if u.SHA256 != "" {
		query.Set("sha256", u.SHA256)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, contentURL(address, u.Chain, "", query), body)
	if err != nil {
		return Stored{}, err
	}
	if req.ContentLength = u.Size; u.Size == 0 {
		req.Body = http.NoBody
	}
	req.Header.Set("Expect", "100-continue") // so that a refused upload sends no content
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return Stored{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return Stored{}, responseError(resp)
	}
	var stored Stored
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<16)).Decode(&stored); err != nil {
		return Stored{}, fmt.Errorf("read the response of %s: %w", address, err)
	}
	return stored, nil
}

// Abandon removes what Store stored on the node at address, which is named as for Store.
func (c Client) Abandon(ctx context.Context, address string, chain placement.ChainID, stored Stored) error {
	query := url.Values{"epoch": {strconv.FormatUint(uint64(stored.Epoch), 10)}, "ticket": {stored.Ticket}}
	req, err := http.NewRequestWithContext(ctx, http.MethodDelete, contentURL(address, chain, stored.SHA256, query), http.NoBody)
	if err != nil {
		return err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return responseError(resp)
	}
	return nil
}

// responseError converts an error response into an error that matches the original one with
// errors.Is.
func responseError(resp *http.Response) error {
	var p problem
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<16)).Decode(&p); err != nil || p.Code == "" {
		return fmt.Errorf("unexpected response %s", resp.Status)
	}
	kind := map[placement.Code]error{
		placement.NoSpace: holder.ErrNoSpace, placement.NotHolder: ErrNotHolder,
		placement.Invalid: ErrMismatch, placement.NoLiveCopy: os.ErrNotExist,
	}[p.Code]
	return remoteError{p.Detail, kind}
}

// remoteError has the error text of the other node. kind is what errors.Is finds, or nil.
type remoteError struct {
	text string
	kind error
}

// Error implements error.
func (e remoteError) Error() string { return e.text }

// Unwrap returns the kind of the error, or nil.
func (e remoteError) Unwrap() error { return e.kind }
