package record

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The values are those of the Java client's bucketing function.
func TestBucketOfEqualsJava(t *testing.T) {
	for key, want := range map[string][2]int32{
		"056a6f622d31ac02":           {-1430529336, 81854011},
		"056a6f622d31":               {2037935679, 19952480},
		"01":                         {-386724586, 1113307500},
		"01020304":                   {-2481802, 1171435135},
		"ff020304fe":                 {1274871045, 1836455102},
		"612d6c6f6e672d6b65792dc3a9": {2107251275, 849030081},
	} {
		h := hash(unhex(t, key))
		require.Equal(t, want, [2]int32{int32(h), int32(spread(h))}, key)
	}
	require.Equal(t, 2, BucketOf("job-1", 3))
	require.Equal(t, 19952480%1000, BucketOf("job-1", 1000))
	require.Zero(t, BucketOf("job-1", 0))
}
