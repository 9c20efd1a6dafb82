"""A proxy that delays each request to a loopback server, as a distant network does.

Usage: delay.py PORT SERVER_PORT MILLISECONDS

A request starts when the client sends data after the server has. Connecting costs nothing.
"""

import asyncio
import sys


class Connection:
    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.is_in_request = False

    async def copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, is_client: bool) -> None:
        while data := await reader.read(1 << 16):
            starts_request = is_client and not self.is_in_request
            self.is_in_request = is_client
            if starts_request:
                await asyncio.sleep(self.seconds)
            writer.write(data)
            await writer.drain()
        writer.close()


async def serve(port: int, server_port: int, milliseconds: int) -> None:
    async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        from_server, to_server = await asyncio.open_connection("127.0.0.1", server_port)
        connection = Connection(milliseconds / 1000)
        await asyncio.gather(
            connection.copy(from_client, to_server, is_client=True),
            connection.copy(from_server, to_client, is_client=False),
        )

    server = await asyncio.start_server(relay, "127.0.0.1", port)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(serve(*map(int, sys.argv[1:])))
