// Package serviceaddress makes a dead machine look like a killed process to clients. A surviving broker, the stand-in,
// takes the dead one's address for clients. It does not listen there, so its kernel refuses whatever arrives.
//
//	holder.go    who should hold an address: a function of the view of health, the declarations and the holdings
//	ensemble.go  one loop declares this broker's address and clients, and gets the leases of a stand-in
//	machine.go   another one keeps the addresses on the interface; it never waits for the ensemble or a disk
//	claim.go     a task for each address draws the traffic here, and resets the former connections
//
// The worst outcome is a stand-in that keeps a healthy owner's address. Three rules prevent it. The kernel drops an
// address that is not renewed. A stand-in renews only while fresh readings of the ensemble agree. And a holder never
// stops announcing, so the last word is the owner's. An owner needs no lease: it serves without an ensemble.
//
// No election waits for this package, and the safety of no record depends on it.
package serviceaddress
