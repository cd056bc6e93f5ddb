// Package flusstest provides real and fake Fluss clusters for tests and examples.
//
// A [Cluster] runs ZooKeeper, a coordinator and tablet servers in separate JVMs, on
// free loopback ports. Maven downloads the jars once, to the user's cache directory.
// Tests use [SharedCluster], or start their own with [NewCluster]. Both skip the
// test if Java is missing; see package testenv. Other programs call [StartCluster].
//
// A [Fake] implements the same protocol in the test's process. A test can make it
// corrupt, delay or drop responses.
package flusstest
