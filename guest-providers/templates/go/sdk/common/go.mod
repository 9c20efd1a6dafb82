module keyhost

go 1.26
