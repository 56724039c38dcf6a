// Package examples builds the packages of the folder fixtures and installs each in a new project without Go, with the lines
// of docs/testing.md. There it runs the manual's code, the examples, and the tests in testdata.
package examples
