// One member of a replicated counter on hashicorp/raft with BoltDB, which fsyncs. It obeys the same lines as ../counter-member.ts.
// Usage: member FOLDER OWN_ADDRESS ALL_ADDRESSES
package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

type counter struct{ sum atomic.Int64 }
type noSnapshot struct{}

func (c *counter) Apply(entry *raft.Log) any            { return c.sum.Add(int64(entry.Data[0])) }
func (c *counter) Snapshot() (raft.FSMSnapshot, error)  { return noSnapshot{}, nil }
func (c *counter) Restore(io.ReadCloser) error          { return nil }
func (noSnapshot) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (noSnapshot) Release()                             {}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	folder, own := os.Args[1], os.Args[2]
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = raft.ServerID(own), io.Discard
	// Its best settings for a load: large batches, gathered without blocking.
	config.MaxAppendEntries, config.BatchApplyCh = 1024, true
	store := must(boltdb.NewBoltStore(filepath.Join(folder, "raft.db")))
	transport := must(raft.NewTCPTransport(own, nil, 3, 10*time.Second, io.Discard))
	machine := &counter{}
	node := must(raft.NewRaft(config, machine, must(raft.NewLogCache(4096, store)), store, raft.NewInmemSnapshotStore(), transport))
	var servers []raft.Server
	for _, address := range strings.Split(os.Args[3], ",") {
		servers = append(servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	node.BootstrapCluster(raft.Configuration{Servers: servers})
	command := make([]byte, 16)
	command[0] = 1
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var what string
		var callers, ms int
		fmt.Sscan(lines.Text(), &what, &callers, &ms)
		if what == "leads" {
			fmt.Println(node.State() == raft.Leader)
			continue
		}
		var group sync.WaitGroup
		times := make([][]time.Duration, callers)
		began := time.Now()
		for nth := range callers {
			group.Go(func() {
				for start := time.Now(); start.Sub(began) < time.Duration(ms)*time.Millisecond; start = time.Now() {
					if what == "read" {
						must(0, node.VerifyLeader().Error())
						machine.sum.Load()
					} else {
						must(0, node.Apply(command, 0).Error())
					}
					times[nth] = append(times[nth], time.Since(start))
				}
			})
		}
		group.Wait()
		seconds, all := time.Since(began).Seconds(), slices.Sorted(slices.Values(slices.Concat(times...)))
		fmt.Println(float64(len(all))/seconds, all[len(all)/2].Seconds()*1000)
	}
}
