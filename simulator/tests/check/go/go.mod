module example.com/websites

go 1.27
