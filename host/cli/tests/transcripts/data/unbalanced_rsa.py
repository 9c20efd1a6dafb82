"""Prints the input of `openssl asn1parse -genconf` for an RSA key with primes of 1088 and 960 bits."""

import subprocess

EXPONENT = 65537


def prime(bits):
    return int(subprocess.check_output(["openssl", "prime", "-generate", "-bits", str(bits)]))


p = q = 1
while (p - 1) * (q - 1) % EXPONENT == 0 or (p * q).bit_length() != 2048:
    p, q = prime(1088), prime(960)

d = pow(EXPONENT, -1, (p - 1) * (q - 1))
print("asn1=SEQUENCE:key\n[key]")
for index, number in enumerate([0, p * q, EXPONENT, d, p, q, d % (p - 1), d % (q - 1), pow(q, -1, p)]):
    print(f"n{index}=INTEGER:{number}")
