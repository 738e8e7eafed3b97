package disaster

import "testing"

func TestColdRestore(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"single node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, size)
			c.Start()
			c.CreateTopic("orders", 1)
			saved := produceValues(t, c, "orders", "saved", 100)
			c.StopAndCheck()
			var backups []string
			for _, n := range c.Nodes {
				backups = append(backups, copyDir(t, n))
			}
			c.Start()
			produceValues(t, c, "orders", "later", 100)
			for _, n := range c.Nodes {
				n.Kill()
			}

			for i, n := range c.Nodes {
				restoreDir(t, n, backups[i])
			}
			c.Start()
			for _, n := range c.Nodes {
				awaitLog(t, n, "first_start=false")
			}
			awaitHealthy(t, c)
			expectValues(t, c, "orders", append(saved, produceValues(t, c, "orders", "restored", 10)...))
		})
	}
}
