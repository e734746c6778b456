package client

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func scoresPath(source string) string {
	return "/v1/scores/" + segment(cmp.Or(source, api.ScoreSourceDefault))
}

// PutScores replaces the table of a source with rows, which count for ttl. An empty source means
// [api.ScoreSourceDefault], and a ttl of 0 [api.ScoreTTLDefault].
func (c *Client) PutScores(
	ctx context.Context, source string, rows []api.ScoreRow, ttl time.Duration, opts ...CallOption,
) (*api.ScoresPut, error) {
	body := api.ScoresRequest{Rows: rows}
	if rows == nil {
		body.Rows = []api.ScoreRow{} // the server refuses null, which is more often a mistake
	}
	if ttl != 0 {
		body.TTL = (*api.Duration)(&ttl)
	}
	return get[api.ScoresPut](ctx, c, newCall(http.MethodPut, scoresPath(source), opts).with(body))
}

// Scores returns the tables of all sources, including those that have expired.
func (c *Client) Scores(ctx context.Context, opts ...CallOption) (*api.ScoreTables, error) {
	return get[api.ScoreTables](ctx, c, newCall(http.MethodGet, "/v1/scores", opts))
}

// ClearScores deletes the table of a source. An empty source means [api.ScoreSourceDefault]. It fails
// with [api.NotFound] if the source has no table.
func (c *Client) ClearScores(ctx context.Context, source, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, scoresPath(source), opts).with(act(reason)))
}
