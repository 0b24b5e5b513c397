// Package channelmodel is a sequential, in-memory model of the NIP-29 channel commands. Property
// tests generate commands from it and compare the relay's behavior with the model's behavior. It is
// written from the documentation and shares no code with the services.
package channelmodel
