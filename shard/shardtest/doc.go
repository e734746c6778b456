// Package shardtest tests an implementation of [shard.Store], without a cluster. Call [TestStore] from a test:
//
//	func TestMyStore(t *testing.T) {
//		err := shardtest.TestStore(t.TempDir(), openStore, (*store).get, (*store).put, (*store).delete)
//		if err != nil {
//			t.Fatal(err)
//		}
//	}
//
// It cannot tell whether a store syncs its files. To test a whole service under faults, use package testcluster.
package shardtest
