// Package examples installs the packages of the folder fixtures from their files, each in a new project without Go. There
// it runs the examples that use them, with the versions of the libraries that those name, and the tests in testdata.
package examples
