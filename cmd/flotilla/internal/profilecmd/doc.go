// Package profilecmd has the commands that manage named profiles. Package cli stores and applies the profiles.
package profilecmd
