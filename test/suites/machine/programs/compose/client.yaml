# The guest's own kcat in a container, because the guest can pull no image.
services:
  kcat:
    image: cairn
    profiles: [client]
    healthcheck: { disable: true }
    volumes: ["/usr:/usr:ro", "/lib:/lib:ro", "/lib64:/lib64:ro"]
