// Package vitess runs Vitess' suite for topology servers on the store at STORE_ADDRESS.
package vitess

import (
	"fmt"
	"os"
	"path"
	"testing"

	topodata "vitess.io/vitess/go/vt/proto/topodata"
	"vitess.io/vitess/go/vt/topo"
	_ "vitess.io/vitess/go/vt/topo/etcd2topo"
	"vitess.io/vitess/go/vt/topo/test"
)

func TestTopo(t *testing.T) {
	address := os.Getenv("STORE_ADDRESS")
	opened := 0
	// Each part of the suite wants an empty server, so each gets its own prefix.
	open := func() *topo.Server {
		opened++
		root := fmt.Sprintf("/part-%d", opened)
		server, err := topo.OpenServer("etcd2", address, path.Join(root, topo.GlobalCell))
		if err != nil {
			t.Fatal(err)
		}
		cell := &topodata.CellInfo{ServerAddress: address, Root: path.Join(root, test.LocalCellName)}
		if err := server.CreateCellInfo(t.Context(), test.LocalCellName, cell); err != nil {
			t.Fatal(err)
		}
		return server
	}
	test.TopoServerTestSuite(t, t.Context(), open, nil)
}
