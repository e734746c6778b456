package testcluster_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder/filestore"
)

// S30: every log is lost while a replaced content is kept on purpose. After the adoption, it still expires. It must
// not be taken for the last confirmed content beside a failed upload.
func TestS30KeptVersionExpiresAfterAdoption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := startDrill(t, 1, 3)
		ctx := t.Context()
		_, saved := d.snapshot()
		uploads := map[string]struct {
			padding int
			writes  []string // the second one keeps the first
		}{
			"small":    {0, []string{"a", "b"}},
			"large":    {filestore.SmallBytes, []string{"a", "b"}},
			"replaced": {0, []string{"a", "b", "c"}},
		}
		latest := map[string]string{}
		for id, u := range uploads {
			_, err := d.Client().PutChain(ctx, id, api.Spec{})
			d.must(err)
			d.Settle()
			for i, text := range u.writes {
				var opts []client.CallOption
				if i == 1 {
					opts = append(opts, client.KeepReplaced())
				}
				data := append([]byte(text), make([]byte, u.padding)...)
				_, err = d.Client().PutContent(ctx, id, bytes.NewReader(data), int64(len(data)), opts...)
				d.must(err)
				latest[id] = hashOf(data)
				d.Advance(time.Second)
			}
		}

		old := d.Nodes()
		d.kill(old)
		d.Allow("one-cluster")
		d.alone = len(old) + 1
		d.waitListed(d.Add())
		d.restore(saved, client.Foreign())
		d.waitListed(d.alone)
		d.rejoin(old)
		d.Settle()
		leader := d.Client(d.WaitLeader())
		_, err := leader.AdoptChains(ctx, api.AdoptRequest{})
		d.must(err)
		d.Settle()

		for id, want := range latest {
			list, err := leader.Versions(ctx, id)
			d.must(err)
			if list.Content.SHA256 != want || len(list.Versions) != 1 || list.Versions[0].State != "replaced" {
				t.Errorf("chain %s has the content %+v and the versions %+v", id, list.Content, list.Versions)
			}
		}
	})
}
