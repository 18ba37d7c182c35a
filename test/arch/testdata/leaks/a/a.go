package a

func Start() { go Start() }
