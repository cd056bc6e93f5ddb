package flusstest

import (
	_ "embed"
	"path/filepath"

	"github.com/intentlog/intentlog/internal/test/javatest"
)

//go:embed cluster_lake_pom.xml
var lakePOM []byte

var lakeJars = javatest.Bundle{Name: "fluss-lake", POM: lakePOM, Whole: []string{"org.apache.fluss:fluss-lake-paimon:" + Version}}

// LakeDir returns the directory of the warehouse: see ClusterOptions.Lake.
func (c *Cluster) LakeDir() string { return filepath.Join(c.dir, "lake") }

// LakeConfig returns the settings that enable the lakehouse. The tiering job needs
// the same settings.
func (c *Cluster) LakeConfig() map[string]string {
	return map[string]string{
		"datalake.format": "paimon", "datalake.paimon.metastore": "filesystem", "datalake.paimon.warehouse": c.LakeDir(),
	}
}
