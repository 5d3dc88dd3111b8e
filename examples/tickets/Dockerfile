# One image for web.mjs and worker.mjs. tickets.yaml sets each container's command and shows how to build and deploy it.
FROM node:24-trixie-slim
WORKDIR /tickets
COPY package.json ./
RUN npm install --omit=dev --no-audit --no-fund
COPY *.mjs ./
USER 1000
